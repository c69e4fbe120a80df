package command

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/vclock"
	"kvstore/resp"
	"kvstore/server/push"
)

// Checker checks calls without a node. Any goroutine may use it.
type Checker struct {
	env *Env

	mu    sync.Mutex
	good  map[string]bool // the shapes of calls that have passed; a run takes much longer than a lookup
	shape []byte
}

// The bounds of the shapes that a Checker keeps.
const (
	mostShapes   = 10_000
	longestShape = 1000
)

// NewChecker returns a Checker for the commands of a table.
func NewChecker(t *Table) *Checker {
	return &Checker{good: map[string]bool{}, env: &Env{Table: t, Config: usualLimits{}, Broker: push.NewBroker(pubsub.New(pubsub.Options{}))}}
}

// Check returns the error with which a node refuses a call because of its arguments, or nil. A command on keys
// runs on an empty database that stores nothing. Others are checked by name and arity. args must not be empty.
// The check is about options: it may miss a number that is out of range.
func (s *Checker) Check(args [][]byte) error {
	cmd, reply := s.env.Table.Resolve(nil, args)
	switch {
	case cmd == nil:
	case cmd.Blocks != nil:
		if _, text := cmd.Blocks(args); text != "" {
			return errors.New(text)
		}
	case cmd.needsOnlyKeys() && hasOptions(cmd.Args):
		return s.run(cmd, args)
	}
	return errorOfArguments(reply)
}

func (s *Checker) run(cmd *Command, args [][]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shape = appendShape(s.shape[:0], cmd, args); s.good[string(s.shape)] {
		return nil
	}
	tx := Tx{run: noKeys{}, env: s.env, session: Session{Proto: 2}, program: cmd}
	reply, _ := tx.dispatch(nil, cmd, args) // a run that fails says nothing about the arguments
	err := errorOfArguments(reply)
	if err == nil && len(s.good) < mostShapes && len(s.shape) <= longestShape {
		s.good[string(s.shape)] = true
	}
	return err
}

// appendShape appends what a parser goes by: the known options, and which other arguments begin with a letter.
func appendShape(shape []byte, cmd *Command, args [][]byte) []byte {
	shape = append(shape, cmd.fullName...)
	for _, arg := range args[1:] {
		switch {
		case isToken(cmd.Args, arg):
			shape = append(append(shape, ' '), arg...)
		case len(arg) > 0 && unicode.IsLetter(rune(arg[0])):
			shape = append(shape, '?')
		default:
			shape = append(shape, '#')
		}
	}
	return shape
}

func isToken(declared []Arg, arg []byte) bool {
	for i := range declared {
		a := &declared[i]
		if len(a.Token) == len(arg) && strings.EqualFold(a.Token, string(arg)) || isToken(a.Args, arg) {
			return true
		}
	}
	return false
}

func errorOfArguments(reply []byte) error {
	if !bytes.HasPrefix(reply, []byte("-ERR")) || isAboutMissingKey(reply) {
		return nil
	}
	return errors.New(string(bytes.TrimSpace(reply[1:])))
}

// needsOnlyKeys reports whether the command uses nothing of a node but the keys that it names.
func (c *Command) needsOnlyKeys() bool {
	return c.Op != nil || c.Atomic != nil && len(c.KeySpecs) > 0 && !c.RunsScript()
}

func hasOptions(args []Arg) bool {
	return slices.ContainsFunc(args, func(a Arg) bool { return a.Token != "" || a.Flags&Optional != 0 || hasOptions(a.Args) })
}

func isAboutMissingKey(reply []byte) bool {
	return slices.ContainsFunc([]string{resp.ErrTextNoSuchKey, "requires the key to exist", textNoDocument, textNotAtRoot, textNoFilter},
		func(text string) bool { return bytes.Contains(reply, []byte(text)) })
}

// usualLimits is a configuration with the settings that commands on keys read.
type usualLimits struct{}

func (usualLimits) Get(string) [][2]string { return [][2]string{{"server.max_value", "512MiB"}} }

func (usualLimits) Translate(string, string) ([][2]string, error) { return nil, errors.ErrUnsupported }

func (usualLimits) Set([][2]string) (int, error) { return 0, errors.ErrUnsupported }

// noKeys is a transaction in which each step finds its key absent.
type noKeys struct{}

func (noKeys) Do(steps []op.Step) error {
	now := time.Now().UnixMilli()
	dot := vclock.Dot{Node: 1}
	for i := range steps {
		s := &steps[i]
		c := op.Call{Args: s.Args, Key: s.Key, DB: s.DB, Proto: s.Proto, MaxValue: op.DefaultMaxValue, Out: s.Out}
		if err := op.RunOn(s.Op, &c, new(vclock.Object), now, func() vclock.Dot { dot.Time++; return dot }); err != nil {
			return err
		}
		s.Out = c.Out
	}
	return nil
}

func (noKeys) Detached() bool                                  { return true }
func (noKeys) Detach() error                                   { return nil }
func (noKeys) Flush(int, bool, func() error) error             { return nil }
func (noKeys) List(bool, op.TakeSnapshot) (op.Snapshot, error) { return nil, nil }
func (noKeys) Discard()                                        {}
func (noKeys) Abort()                                          {}
func (noKeys) CommitLast(uint8, []byte)                        {}
func (noKeys) MayRedo() bool                                   { return false }
func (noKeys) Redo(op.Step)                                    {}
func (noKeys) Publish(func()) bool                             { return false }
func (noKeys) AfterCommit(func())                              {}
func (noKeys) Continue(op.Pages) (op.Ticket, error)            { return op.Ticket{}, errors.ErrUnsupported }
func (noKeys) Context() context.Context                        { return context.Background() }
