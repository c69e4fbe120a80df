package cli

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"kvstore/cluster"
	"kvstore/config"
	"kvstore/server/logging"
)

// logTimeout limits how long the process waits until its last log lines are written.
const logTimeout = 500 * time.Millisecond

// runServer runs a node until a signal, the SHUTDOWN command or a rejection by the cluster.
func runServer(s *shell, args []string) (err error) {
	// Catch the signals first. By default they terminate the process.
	signals, hangups := make(chan os.Signal, 2), make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(signals)
	c, read, err := s.loadForNode("server", args)
	if err == nil {
		err = fitMemory(c, os.DirFS("/"))
	}
	if err != nil {
		return wrongSetting{err}
	}
	if err := checkListeners(c); err != nil {
		return err
	}
	live := config.NewLive(c)
	renewal := newRenewal(live)
	creds, err := followCredentials(live)
	if err == nil {
		err = live.Prepare([]string{"cache.max_size"}, checkCacheDisk)
	}
	if err != nil {
		return wrongSetting{err}
	}
	tuneGC(s, keepToBudget(c))

	log, err := logging.Open(logging.Options{File: c.Log.File, Stderr: s.stderr, Format: c.Log.Format, Level: c.Log.Level, HideKeys: c.Log.HideKeys})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil && c.Log.File != "" { // otherwise Main prints the error to standard error, where the log goes too
			log.Error().Err(err).Msg("node stopped with an error")
		}
		log.Close(logTimeout)
	}()
	go reloadAt(hangups, live, log) // both run until the process ends
	go renewal.run(log.Logger)
	live.Subscribe("log.level", func(c *config.Config) { log.SetLevel(c.Log.Level) })
	if ignored := c.IgnoredDirectives(); len(ignored) > 0 {
		log.Info().Strs("directives", ignored).Msg("ignored, because kvstore stores and replicates in its own way")
	}
	if c.Server.MemoryBudget < config.GiB {
		log.Info().Stringer("server.memory_budget", c.Server.MemoryBudget).Stringer("storage.cache_size", c.Storage.CacheSize).
			Stringer("storage.memtable_size", c.Storage.MemtableSize).Msg("the node fits itself into little memory")
	}
	if c.Cache.MaxSize > 0 {
		log.Info().Stringer("cache.max_size", c.Cache.MaxSize).Str("cache.policy", c.Cache.Policy).
			Msg("the node is a bounded cache; maxmemory limits its data on the disk, not its memory")
	}
	suggestImport(c, log.Logger)
	service := systemd{s.getenv("NOTIFY_SOCKET"), log.Logger}
	for {
		n, end, err := startUntil(signals, c.Server.DrainTimeout, log, func() (*node, error) { return startNode(live, read, creds, log) })
		if err != nil {
			return explain(c, err)
		}
		if end == nil {
			service.started()
			why, refused := n.await(signals, service, c)
			end = startShutdown(why, refused, c.Server.DrainTimeout, signals, log)
		}
		if n == nil {
			return nil
		}
		if end.rejected == nil { // a rejected node may start again in this process
			service.stopping(c.Server.DrainTimeout)
		}
		stopped := end.stop(n)
		end.finish()
		if stopped == nil && errors.Is(end.rejected, cluster.ErrOldPlace) {
			log.Warn().Err(end.rejected).Msg("the node starts again in its old place and is filled by the others")
			continue
		}
		if stopped == nil && errors.Is(end.rejected, cluster.ErrRejoin) {
			log.Warn().Err(end.rejected).Msg("the node starts again without its data")
			continue
		}
		if errors.Is(end.rejected, cluster.ErrLeft) && stopped == nil {
			log.Close(logTimeout) // so that the next line is the last one
			fmt.Fprintf(s.stderr, "kvstore: %s was decommissioned and has left the cluster; all its data has moved, and its directory %s can be deleted\n", c.Node.Name, c.Storage.Dir)
			return nil
		}
		return errors.Join(explain(c, end.rejected), stopped)
	}
}

// await blocks until the node must stop, and returns the reason.
func (n *node) await(signals <-chan os.Signal, service systemd, c *config.Config) (why string, refused error) {
	n.running.Store(true)
	joined := n.cluster.Joined()
	for {
		select {
		case got := <-signals:
			if delay := c.Server.StopDelay; delay > 0 {
				service.stopping(delay + c.Server.DrainTimeout)
				n.linger(delay, signals)
			}
			return got.String(), nil
		case <-n.shutdownRequested:
			return "SHUTDOWN", nil
		case err := <-n.cluster.Refused():
			return "refused", err
		case <-joined:
			joined = nil
			service.joined()
			n.log.Info().Uint64("epoch", uint64(n.cluster.Ring().Epoch)).Int("members", len(n.cluster.Ring().Members)).Msg("serving")
			for _, what := range n.openings() {
				n.log.Warn().Msg(what)
			}
		}
	}
}

// linger serves clients for a while, but tells those who route them that the node is not ready. A second
// signal ends it early.
func (n *node) linger(delay time.Duration, signals <-chan os.Signal) {
	n.leaving.Store(true)
	n.log.Info().Stringer("server.stop_delay", delay).Msg("the node serves until clients are routed elsewhere")
	done := make(chan struct{})
	defer close(done)
	select {
	case <-time.After(delay):
	case <-secondSignal(signals, done):
	case <-n.shutdownRequested:
	}
}

// routable returns why no clients should be routed to the node, or nil.
func (n *node) routable() error {
	if !n.running.Load() {
		return errors.New("the node is starting")
	}
	if n.leaving.Load() {
		return errors.New("the node is about to stop")
	}
	return n.cluster.Reachable()
}

// wrongSetting is an error that another start would meet again.
type wrongSetting struct{ error }

func (w wrongSetting) Unwrap() error { return w.error }
