package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Server is a process on a host. With no Host or the zero one it runs in the network of this machine,
// and Enter is not needed. It can be started again after it has ended.
type Server struct {
	Name    string
	Host    *Host
	Dir     string // working directory; its output is in a file beside it
	Command []string
	// Env is the environment. If it is nil, the process gets this one's without the settings of kvstore.
	Env []string
	// Output takes the output instead of the file, unless it is nil. Dir may then be empty.
	Output io.Writer
	// Namespaces are the CLONE_NEW flags of further namespaces that the process gets.
	Namespaces uintptr

	mu     sync.Mutex
	cmd    *exec.Cmd
	exited chan struct{} // closed by the goroutine that waits for cmd
	err    error         // how cmd ended; set before exited is closed
}

// Log returns the name of the file with the output of all runs of the server.
func (s *Server) Log() string { return s.Dir + ".log" }

// Start starts the process and does not wait until it serves.
func (s *Server) Start() error {
	cmd := exec.Command(s.Command[0], s.Command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.Dir, s.Env, s.Output, s.Output
	if s.Env == nil {
		cmd.Env = slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "KVSTORE_") })
	}
	if s.Output == nil {
		log, err := s.openLog()
		if err != nil {
			return fmt.Errorf("start %s: %w", s.Name, err)
		}
		defer log.Close()
		cmd.Stdout, cmd.Stderr = log, log
	}
	if err := s.Host.start(cmd, s.Namespaces); err != nil {
		return fmt.Errorf("start %s: %w", s.Name, err)
	}
	exited := make(chan struct{})
	s.mu.Lock()
	s.cmd, s.exited, s.err = cmd, exited, nil
	s.mu.Unlock()
	go func() {
		err := cmd.Wait()
		s.mu.Lock()
		s.err = err
		s.mu.Unlock()
		close(exited)
	}()
	return nil
}

// openLog creates the directory and opens the file beside it.
func (s *Server) openLog() (*os.File, error) {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(s.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}

// Done returns a channel that is closed when the last started process has ended.
func (s *Server) Done() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.exited
}

// Err returns the result of a process that has ended.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// ExitCode returns the exit code of a process that has ended, or -1 after a signal.
func (s *Server) ExitCode() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cmd.ProcessState.ExitCode()
}

// Running reports whether the process exists. A process that a signal has paused still exists.
func (s *Server) Running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil {
		return false
	}
	select {
	case <-s.exited:
		return false
	default:
		return true
	}
}

// Pid returns the process ID.
func (s *Server) Pid() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cmd.Process.Pid
}

// Signal sends a signal to the process.
func (s *Server) Signal(what syscall.Signal) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil {
		return fmt.Errorf("signal %s: it was never started", s.Name)
	}
	if err := s.cmd.Process.Signal(what); err != nil {
		return fmt.Errorf("signal %v to %s: %w", what, s.Name, err)
	}
	return nil
}

// Kill ends the process like kill -9 and waits until it has ended. It does nothing if the process
// has ended already.
func (s *Server) Kill() {
	s.mu.Lock()
	cmd, exited := s.cmd, s.exited
	s.mu.Unlock()
	if cmd != nil {
		_ = cmd.Process.Kill() // an error means that it has ended
		<-exited
	}
}

// Stop shuts the process down in order.
func (s *Server) Stop(ctx context.Context) error {
	if err := s.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-s.exited:
		if s.err != nil {
			return fmt.Errorf("stop %s: %w", s.Name, s.err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop %s: it does not end: %w", s.Name, ctx.Err())
	}
}

// Await waits until a condition holds. It returns an error if the process or ctx ends first.
func (s *Server) Await(ctx context.Context, what string, holds func() bool) error {
	for pause := time.Millisecond; ; pause = min(2*pause, Pause) {
		if holds() {
			return nil
		}
		select {
		case <-s.exited:
			return fmt.Errorf("%s has ended (%w) before %s; see %s", s.Name, errors.Join(s.err, errEnded), what, s.Log())
		case <-ctx.Done():
			return fmt.Errorf("%s: %s: %w", s.Name, what, ctx.Err())
		case <-time.After(pause):
		}
	}
}

var errEnded = errors.New("the process has ended")
