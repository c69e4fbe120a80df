package listen

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"syscall"
)

// Unix listens on a Unix socket with the given permissions. It replaces the socket of a process that has
// died. Close removes the socket.
func Unix(path string, mode fs.FileMode) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		if c, err := net.Dial("unix", path); err == nil {
			_ = c.Close() // Listen reports that the socket is in use
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			_ = os.Remove(path) // as above
		}
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, mode); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// Join combines listeners into one, which has the address of the first.
func Join(all ...net.Listener) net.Listener {
	if len(all) == 1 {
		return all[0]
	}
	return newJoint(all)
}

// Matcher returns a function that reports whether a connection with a local address has come through
// one of the addresses of a list.
func Matcher(addrs string) func(local net.Addr) bool {
	var list []*net.TCPAddr
	for _, addr := range Split(addrs) {
		if a, err := net.ResolveTCPAddr("tcp", addr); err == nil { // TCP reports the error
			list = append(list, a)
		}
	}
	return func(local net.Addr) bool {
		at, isTCP := local.(*net.TCPAddr)
		for _, a := range list {
			if isTCP && a.Port == at.Port && (a.IP == nil || a.IP.IsUnspecified() || a.IP.Equal(at.IP)) {
				return true
			}
		}
		return false
	}
}
