package gossip

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

// mute is a network whose nodes accept streams, and never answer.
type mute struct{ memberlist.Transport }

func (mute) DialTimeout(string, time.Duration) (net.Conn, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

func TestStarvedNodeWaitsLongerForAStream(t *testing.T) {
	for starved, want := range map[bool]time.Duration{false: time.Second, true: time.Second + patience} {
		synctest.Test(t, func(t *testing.T) {
			tr := newTransport(mute{}, &Options{Starved: func() bool { return starved }}, nil)
			conn, err := tr.DialTimeout("n2", time.Second)
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			if err := conn.SetDeadline(began.Add(time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Read(make([]byte, 1)); err == nil || time.Since(began) != want {
				t.Errorf("starved %v: %v after %v", starved, err, time.Since(began))
			}
		})
	}
}
