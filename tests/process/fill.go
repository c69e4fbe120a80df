package process

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

// BeginLongFill gives a cluster some data, and then one of its nodes an empty disk. That node is being filled for
// minutes, or until a client raises its transfer.rate.
func BeginLongFill(t testing.TB, n *Node) {
	t.Helper()
	c, noise, value := Dial(t, n.Client), rand.NewChaCha8([32]byte{}), make([]byte, 64<<10)
	for i := range 200 {
		_, _ = noise.Read(value) // it never fails
		reply := ""
		Await(t, func() bool { reply = c.Do("SET", fmt.Sprint("filler", i), string(value)); return reply == "OK" }, func() string { return reply })
	}
	n.Kill()
	if err := os.RemoveAll(n.Data()); err != nil {
		t.Fatal(err)
	}
	n.Settings = append(n.Settings, "transfer.rate=64KiB")
	n.Launch()
	Await(t, func() bool {
		c, err := TryDial(t, n.Client)
		if err != nil {
			return false
		}
		info, _ := c.Try("INFO", "repair")
		return strings.Contains(info, "filling:partitions=")
	}, func() string { return n.Name + " is not being filled" })
}
