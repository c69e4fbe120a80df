package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The files of a move's directory. A request counts while its process holds the
// lock of its file.
const (
	lockFile      = "lock"
	recordFile    = "move.json"
	statusFile    = "status.json"
	requestFile   = "finish.json"
	usersFile     = "users.json"
	misfitsFile   = "lacking.json"
	ledgerFile    = "writes.json"
	processesFile = "processes.json"
	spoolPrefix   = "master."
)

// record names the move to which a directory belongs. It is written before the first write.
type record struct {
	From, To  string
	Master    string `json:",omitempty"` // its name, if From is a Sentinel
	Databases string `json:",omitempty"` // see Selection.String
	Slots     uint64 // a hash of the source's shards
	// ByNotices says that a move runs a copier. It keeps its way when it resumes.
	ByNotices bool `json:",omitempty"`
	Finished  bool
}

// directory belongs to one move, in either direction. It carries the exchange with Finish.
type directory string

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

// resumes reports whether the directory has a move already. isSame says whether a record is that of the caller.
func (d directory) resumes(isSame func(record) bool) (old record, resumes bool, err error) {
	switch err := readJSON(d.path(recordFile), &old); {
	case errors.Is(err, fs.ErrNotExist):
		return old, false, nil
	case err != nil:
		return old, false, onDisk(err)
	case old.Finished:
		return old, false, fmt.Errorf("the move in %s is finished, and would overwrite the application's writes now; delete the directory", d)
	case !isSame(old):
		return old, false, fmt.Errorf("%s belongs to another move, from %s; delete it, or use another --dir", d, old.From)
	}
	return old, true, nil
}

// lock takes the directory until the file is closed.
func (d directory) lock() (*os.File, error) {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, onDisk(err)
	}
	f, err := os.OpenFile(d.path(lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, onDisk(err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("another move uses %s; give this one its own --dir: %w", d, err)
	}
	return f, nil
}

// request asks for the cut-over.
type request struct {
	Token  string
	Pause  time.Duration
	Ignore []string
	Accept []string
}

// answer is the outcome of a request.
type answer struct {
	Token   string `json:"finish,omitempty"`
	Failure string `json:"finish_failure,omitempty"`
	LeftOut string `json:"finish_left_out,omitempty"`
	Advice  string `json:"finish_advice,omitempty"` // warnings, and the next step
	// Forecast comes before the outcome of the request with the token ForecastFor.
	Forecast    string `json:"finish_forecast,omitempty"`
	ForecastFor string `json:"finish_forecast_for,omitempty"`
}

// published is the content of statusFile.
type published struct {
	Status
	answer
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}

// Finish asks the move in a directory for the cut-over, and waits until both sides are equal. The source
// then takes no writes for the time of pause. With 0 the source is not paused. ignore and accept add to
// those of the move.
func Finish(ctx context.Context, dir string, pause time.Duration, ignore, accept []string, out Output) error {
	if !isLocked(filepath.Join(dir, lockFile)) {
		return fmt.Errorf("no move runs in %s; start it, or name its directory with --dir", dir)
	}
	r := request{rand.Text(), pause, ignore, accept}
	f, err := os.CreateTemp(dir, requestFile)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := cmp.Or(json.NewEncoder(f).Encode(r), unix.Flock(int(f.Fd()), unix.LOCK_EX), os.Rename(f.Name(), filepath.Join(dir, requestFile))); err != nil {
		return err
	}
	forecast := ""
	for progress := (printer{Output: out}); sleep(ctx, statusInterval/2) == nil; {
		runs := isLocked(filepath.Join(dir, lockFile))
		var p published
		var latest request
		_ = cmp.Or(readJSON(filepath.Join(dir, statusFile), &p), readJSON(filepath.Join(dir, requestFile), &latest)) // the next round reads again
		switch {
		case !runs:
			return errors.New("the move has ended, and its output says why; do not switch")
		case p.Token == r.Token && p.Failure != "":
			return withCompared(errors.New("not safe to switch: "+p.Failure), p.Keys)
		case p.Token == r.Token:
			_, err := fmt.Fprintf(out.Text, "%s%s, and followed the writes since\n%s%s\n", p.LeftOut, compared(p.Keys), p.Advice, PhaseSafe)
			return err
		case latest.Token != r.Token:
			return errors.New("another kvstore move finish has taken over")
		case p.ForecastFor == r.Token && p.Forecast != forecast:
			forecast = p.Forecast
			fmt.Fprintln(out.Progress, forecast)
		case p.Phase != "" && p.Phase != PhaseSafe:
			progress.print(p.Status)
		}
	}
	return errors.New("interrupted; the move goes on")
}

// compared is a part of every verdict. keys are those of the source in the last pass.
func compared(keys int64) string { return "compared " + counted(keys, "key") }

func withCompared(refusal error, keys int64) error {
	return fmt.Errorf("%s\n%s", strings.TrimSpace(refusal.Error()), compared(keys))
}

// cutOver makes both sides equal for a request, and fills in the result. errNotNow means that the move is not ready.
type cutOver func(ctx context.Context, r request, result *answer, publish func(answer)) error

// attend publishes the status and serves Finish until ctx ends.
func (d directory) attend(ctx context.Context, stop func(error), out printer, status func() Status, finish cutOver) {
	var server sync.WaitGroup
	defer server.Wait()
	answers := make(chan answer, 1)
	server.Go(func() { d.serveFinish(ctx, stop, answers, finish) })
	for a := (answer{}); ; {
		select {
		case a = <-answers:
		case <-time.After(statusInterval):
		}
		s := status()
		if ctx.Err() != nil { // its errors are only those of the end
			return
		}
		if err := writeJSON(d.path(statusFile), published{s, a}, false); err != nil {
			stop(onDisk(err))
		}
		out.print(s)
	}
}

// serveFinish answers requests until ctx ends.
func (d directory) serveFinish(ctx context.Context, stop func(error), answers chan<- answer, finish cutOver) {
	publish := func(a answer) {
		select {
		case answers <- a:
		case <-ctx.Done():
		}
	}
	for answered, switched := "", false; sleep(ctx, statusInterval) == nil; {
		var r request
		if readJSON(d.path(requestFile), &r) != nil || r.Token == answered || !isLocked(d.path(requestFile)) {
			continue
		}
		a := answer{Token: r.Token}
		err := errors.New("the cut-over is done already")
		if !switched {
			err = finish(ctx, r, &a, publish)
			switched = err == nil
		}
		if final, ok := errors.AsType[afterRecord](err); ok {
			stop(final)
		}
		if errors.Is(err, errNotNow) {
			continue
		}
		if answered = r.Token; err != nil {
			a.Failure = err.Error()
		}
		publish(a)
	}
}

// announce publishes a forecast of the pause, and leaves the time to cancel the request.
func (d directory) announce(ctx context.Context, r request, forecast string, publish func(answer)) (err error) {
	const timeToRead = 3 * time.Second
	if forecast != "" && r.Pause > 0 {
		publish(answer{ForecastFor: r.Token, Forecast: fmt.Sprintf("%s. The pause begins in %v; Ctrl-C cancels it", forecast, timeToRead)})
		err = sleep(ctx, timeToRead)
	}
	return cmp.Or(err, d.stillWanted(r))
}

// afterRecord is an error at a point of the cut-over from which there is no way back.
type afterRecord struct{ error }

func (d directory) stillWanted(r request) error {
	var latest request
	if readJSON(d.path(requestFile), &latest) != nil || latest.Token != r.Token || !isLocked(d.path(requestFile)) {
		return fatal{errors.New("interrupted")}
	}
	return nil
}
