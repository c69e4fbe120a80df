package lab

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
)

// Servers listen on ports from firstPort up to lastPort. kvstore demo uses higher ones, and so does the
// kernel for outgoing connections: a client could get the port of a server that is about to start.
const firstPort, lastPort = 10_000, 22_000

// A port is unused before its server starts, and while that restarts. So that no other program takes
// it then, a program owns whole blocks of ports. It listens on the first port of each until it ends.
// With mostBlocks, it uses its oldest ports again.
const blockSize, mostBlocks = 50, 80

// ownPorts hands out the ports of this program.
var ownPorts portPool

// portPool hands out the ports of its blocks in turn.
type portPool struct {
	mu     sync.Mutex
	guards []net.Listener // one for each block
	ports  []int
	next   int // index into ports
}

// FreeAddresses returns addresses of a host that nothing listens on, neither with TCP nor with UDP.
// With no host or the zero one, they are on the loopback interface, and no other caller gets
// them, in this program or another.
func FreeAddresses(h *Host, count int) (addresses []string, err error) {
	if h != nil && h.IP != "" { // a host of a Net has one server
		for port := range count {
			addresses = append(addresses, fmt.Sprintf("%s:%d", h.IP, firstPort+port))
		}
		return addresses, nil
	}
	return ownPorts.take(count)
}

func (p *portPool) take(count int) (addresses []string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range blockSize * mostBlocks {
		if p.next == len(p.ports) && (len(p.guards) == mostBlocks || !p.addBlock()) {
			p.next = 0
		}
		if len(p.ports) == 0 {
			break
		}
		address := loopback(p.ports[p.next])
		p.next++
		if !isFree(address) {
			continue
		}
		if addresses = append(addresses, address); len(addresses) == count {
			return addresses, nil
		}
	}
	return nil, errors.New("there are no free ports")
}

// addBlock returns false if each block has an owner. The search starts at a position derived from
// the process ID, away from the ports of a program that has just ended.
func (p *portPool) addBlock() bool {
	const blocks = (lastPort - firstPort) / blockSize
	for i := range blocks {
		first := firstPort + (os.Getpid()*37+i)%blocks*blockSize
		guard, err := net.Listen("tcp", loopback(first))
		if err != nil {
			continue
		}
		p.guards = append(p.guards, guard)
		for port := first + 1; port < first+blockSize; port++ {
			p.ports = append(p.ports, port)
		}
		return true
	}
	return false
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func isFree(address string) bool {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", address)
	return err == nil && p.Close() == nil
}
