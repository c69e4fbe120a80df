package lab

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
)

// Servers listen on ports from firstPort up to lastPort. kvstore demo uses higher ones, and so does the
// kernel for outgoing connections: a client could get the port of a server that is about to start.
const firstPort, lastPort = 10_000, 22_000

// portsTried counts the ports that this program has tried, so that no two callers get the same.
var portsTried atomic.Int64

// FreeAddresses returns addresses of a host that nothing listens on, neither with TCP nor with UDP.
// With no host or the zero one, they are on the loopback interface. There the search starts at a
// position derived from the process ID, so that concurrent programs use different ports.
func FreeAddresses(h *Host, count int) (addresses []string, err error) {
	if h != nil && h.IP != "" { // a host of a Net has one server
		for port := range count {
			addresses = append(addresses, fmt.Sprintf("%s:%d", h.IP, firstPort+port))
		}
		return addresses, nil
	}
	const ports = lastPort - firstPort
	for range ports {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+(os.Getpid()*397+int(portsTried.Add(1)))%ports)
		if !isFree(address) {
			continue
		}
		if addresses = append(addresses, address); len(addresses) == count {
			return addresses, nil
		}
	}
	return nil, errors.New("there are no free ports")
}

func isFree(address string) bool {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", address)
	return err == nil && p.Close() == nil
}
