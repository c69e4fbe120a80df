package retry

import (
	"bytes"
	"encoding/binary"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

func TestServeLinks(t *testing.T) {
	inScene(t, op.Sloppy, func(s *scene) {
		s.node.Links.Add(s.run(s.send("earlier", nil)), s.now())
		c := s.send("a", nil)
		link := s.run(c)
		s.node.Links.Add(link, s.now())
		request := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(key.Token)), uint64(c.lost.Name.Time))
		if got, err := s.ServeLinks(t.Context(), 3, request); err != nil || !bytes.Equal(got, link) {
			t.Errorf("%x, %v; want %x", got, err, link)
		}
		if _, err := s.ServeLinks(t.Context(), 3, request[:15]); err != wire.ErrMalformed {
			t.Errorf("a short request: %v", err)
		}
	})
}
