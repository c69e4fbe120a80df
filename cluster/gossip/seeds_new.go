package gossip

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/memberlist"
)

// A refusal does not tell whether the seed is a member of another cluster, or a new node with a wrong setting. So a
// member asks, with a stream that has only newLabel. A node without a cluster answers newAnswer, whatever its name,
// secret and password. Members and earlier releases refuse the stream, and do not log it.
const (
	newLabel  = keyLabel + keyLabel
	newAnswer = "N"
)

// isNew reports whether this node has no cluster yet.
func (m *Members) isNew() bool { return m.Self().ClusterID == 0 }

// isNewAt reports whether the node at a gossip address says that it has no cluster yet.
func (m *Members) isNewAt(addr string) bool {
	conn, err := m.transport.Transport.DialTimeout(addr, streamTimeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	if errors.Join(conn.SetDeadline(time.Now().Add(streamTimeout)), memberlist.AddLabelHeaderToStream(conn, newLabel)) != nil {
		return false
	}
	answer := make([]byte, len(newAnswer))
	_, err = io.ReadFull(conn, answer)
	return err == nil && string(answer) == newAnswer
}
