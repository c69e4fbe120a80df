package replog

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// A replica asks the others to describe their stores when it waits for something that only a leader brings about. So the
// question also makes them want one.
//
//	question  askCopy ‖ partition (2) ‖ a horizon for the leader to append, or 0 (8) ‖ the partitions by the asker's store (2); big endian
//	answer    standing (1) ‖ edition ‖ applied ‖ hole; uvarints

// The kinds of questions.
const (
	askCopy    = iota
	askMissed  // see missed.go
	askPrepare // see prepare.go
)

// surveyWithin bounds the wait for replicas that hang.
const surveyWithin = time.Second

// Serve answers the question of another replica's Stores.Ask.
func (s *Set) Serve(ctx context.Context, _ ring.NodeID, question []byte) (answer []byte, err error) {
	in := codec.NewReader(question)
	kind, l := in.Byte(), s.Of(ring.Partition(in.Uint16()))
	switch {
	case in.Failed(), l == nil, kind > askPrepare:
		return nil, errMessage
	case l.Status().AwaitsOrigin:
		return nil, errNoSources
	case kind == askPrepare:
		return l.servePiece(ctx, &in)
	case kind == askMissed:
		return l.serveMissed(&in)
	}
	return l.serveCopy(&in)
}

// question returns the beginning of one.
func (l *Log) question(kind byte) []byte {
	return binary.BigEndian.AppendUint16([]byte{kind}, uint16(l.o.Partition))
}

func (l *Log) serveCopy(in *codec.Reader) (answer []byte, err error) {
	horizon, partitions := hlc.Timestamp(in.Uint64()), int(in.Uint16())
	if in.Failed() || in.More() {
		return nil, errMessage
	}
	if horizon != 0 {
		l.proposeHorizon(horizon)
	} else if s := l.Status(); s.IsReplica && !s.IsServing {
		l.WantLeader()
	}
	c := l.describeUndivided(partitions)
	return appendNumbers([]byte{byte(c.Standing)}, c.Edition, uint64(c.Applied), uint64(c.Hole)), nil
}

func (l *Log) describe() raft.Copy {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.node.Copy()
}

// survey describes the stores of the other replicas that answer.
func (l *Log) survey(ctx context.Context, horizon hlc.Timestamp) []raft.Copy {
	l.mu.Lock()
	others := l.node.Others()
	l.mu.Unlock()
	copies := make([]raft.Copy, len(others))
	var asking sync.WaitGroup
	for i, id := range others {
		asking.Go(func() { copies[i] = l.ask(ctx, id, horizon) })
	}
	asking.Wait()
	return slices.DeleteFunc(copies, func(c raft.Copy) bool { return c.ID == 0 })
}

// ask describes the store of another replica. It returns the zero Copy if that does not answer.
func (l *Log) ask(ctx context.Context, id ring.NodeID, horizon hlc.Timestamp) raft.Copy {
	if !l.o.Transport.Reaches(id) {
		return raft.Copy{}
	}
	ctx, cancel := context.WithTimeout(ctx, surveyWithin)
	defer cancel()
	question := binary.BigEndian.AppendUint64(l.question(askCopy), uint64(horizon))
	answer, err := l.o.Stores.Ask(ctx, id, binary.BigEndian.AppendUint16(question, uint16(l.appliedPartitions())))
	in := codec.NewReader(answer)
	c := raft.Copy{ID: id, Standing: readStanding(&in), Edition: in.Uvarint(), Applied: raft.Index(in.Uvarint()), Hole: raft.Index(in.Uvarint())}
	if err != nil || in.Failed() {
		return raft.Copy{}
	}
	return c
}
