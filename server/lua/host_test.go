package lua

import (
	"bytes"
	"testing"
)

// fakeHost answers each command with its last argument, which must be a reply.
type fakeHost struct {
	inline bool
	work   func(steps int) error
	err    error
	calls  []string
}

func (h *fakeHost) Call(out []byte, _ uint8, args [][]byte, _ bool) ([]byte, error) {
	h.calls = append(h.calls, string(bytes.Join(args[:len(args)-1], []byte(" "))))
	return append(out, args[len(args)-1]...), h.err
}

func (h *fakeHost) Work(steps int) error {
	if h.work == nil {
		return nil
	}
	return h.work(steps)
}

func (*fakeHost) Permits([][]byte) (known, permitted bool) { return true, true }
func (h *fakeHost) Detached() bool                         { return !h.inline }
func (*fakeHost) Detach() error                            { return nil }

// eval returns the reply to a script, or the error that has ended its run.
func eval(e *Engine, h Host, text string, in Input) (string, error) {
	script, err := e.Compile([]byte(text))
	if err != nil {
		return "-" + oneLine.Replace(err.Error()) + "\r\n", nil
	}
	out, err := e.Run(nil, script, in, h)
	return string(out), err
}

func expect(t *testing.T, e *Engine, text, want string) {
	t.Helper()
	if got, err := eval(e, &fakeHost{}, text, Input{Proto: 2}); got != want || err != nil {
		t.Errorf("%.200s\n got %.200q, %v\nwant %q", text, got, err, want)
	}
}
