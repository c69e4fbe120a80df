package lab

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	tunDevice = "/dev/net/tun"
	macPrefix = 0x02 // first byte of the hosts' MAC addresses: locally administered
)

// Host is a host of a network.
type Host struct {
	// IP is the host's address.
	IP string

	index int
	tap   *os.File
	work  chan func() // sent by in, closed by close; nil for the program's own host
	done  chan struct{}
}

// newHost creates a host. Host 0 is the program itself, in its current namespace.
func newHost(index int) (*Host, error) {
	h := &Host{IP: ipOf(index), index: index}
	if index == 0 {
		return h, h.configure()
	}
	h.work, h.done = make(chan func()), make(chan struct{})
	made := make(chan error)
	go h.serveThread(made)
	return h, <-made
}

// serveThread runs on a thread in the namespace of the host. The thread ends with it, because no
// other goroutine may use it.
func (h *Host) serveThread(made chan<- error) {
	runtime.LockOSThread()
	defer close(h.done)
	err := unix.Unshare(unix.CLONE_NEWNET)
	if err == nil {
		err = h.configure()
	}
	if made <- err; err != nil {
		return
	}
	for do := range h.work {
		do()
	}
}

// run runs fn on a thread of the host. Processes and sockets that fn creates belong to the host.
func (h *Host) run(fn func()) {
	if h == nil || h.work == nil {
		fn()
		return
	}
	done := make(chan struct{})
	h.work <- func() { defer close(done); fn() }
	<-done
}

// start starts a process on the host. The kernel kills it when this program ends, for whatever reason.
func (h *Host) start(cmd *exec.Cmd, namespaces uintptr) (err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Cloneflags: namespaces}
	h.run(func() { err = cmd.Start() })
	return err
}

func (h *Host) close() {
	_ = h.tap.Close() // this removes the device too
	if h.work != nil {
		close(h.work)
		<-h.done
	}
}

// configure creates the interface and addresses in the namespace of the current thread.
func (h *Host) configure() error {
	fd, err := unix.Open(tunDevice, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", tunDevice, err)
	}
	name := fmt.Sprintf("lab%d", h.index)
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		_ = unix.Close(fd) // err is the error to report
		return fmt.Errorf("make interface %s: %w", name, err)
	}
	h.tap = os.NewFile(uintptr(fd), tunDevice)
	var batch strings.Builder
	fmt.Fprintf(&batch, "link set lo up\nlink set %s address %s mtu %d up\naddress add %s/24 dev %s\n", name, macOf(h.index), mtu, h.IP, name)
	for other := range maxHosts {
		if other != h.index {
			fmt.Fprintf(&batch, "neighbour add %s lladdr %s dev %s nud permanent\n", ipOf(other), macOf(other), name)
		}
	}
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(batch.String())
	if out, err := ip.CombinedOutput(); err != nil {
		h.tap.Close()
		return fmt.Errorf("set up interface %s: %w: %s", name, err, out)
	}
	return nil
}

// FirstIP returns the first address of every Net. The others differ in their last byte.
func FirstIP() string { return ipOf(0) }

// ipOf returns the address of a host. It adds 1, because an address that ends in 0 is invalid.
func ipOf(index int) string { return fmt.Sprintf("10.99.0.%d", index+1) }

func macOf(index int) string { return fmt.Sprintf("%02x:00:00:00:00:%02x", macPrefix, index) }
