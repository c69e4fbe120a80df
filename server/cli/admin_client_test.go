package cli

import (
	"net"
	"testing"
)

func TestStatusFindsTheDemoOnlyWithoutANode(t *testing.T) {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", local(0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	node, demo := listen(), listen().Addr().(*net.TCPAddr)
	if got := findDemo(node.Addr().String(), demo.Port-adminDistance); got != "" {
		t.Errorf("beside a node: %q", got)
	}
	node.Close()
	if got := findDemo(node.Addr().String(), demo.Port-adminDistance); got != demo.String() {
		t.Errorf("got %q, want %v", got, demo)
	}
}
