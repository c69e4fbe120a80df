package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"kvstore/cluster/member"
	"kvstore/config"
	"kvstore/server/logging"
)

// logTimeout limits how long the process waits until its last log lines are written.
const logTimeout = 500 * time.Millisecond

// Process is the environment of a node.
type Process struct {
	// Load returns the configuration, and the file that it has read.
	Load    func() (c *config.Config, file string, err error)
	Getenv  func(name string) string
	Stderr  io.Writer
	Warning string // about the command line, for the log; may be ""
}

// Run runs a node until a signal, the SHUTDOWN command or a rejection by the cluster.
func Run(p Process) (err error) {
	// Catch the signals first. By default they terminate the process.
	signals, hangups := make(chan os.Signal, 2), make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(signals)
	c, read, err := p.Load()
	if err == nil {
		c, err = UnderProfile(c)
	}
	if err == nil {
		err = FitMemory(c, os.DirFS("/"))
	}
	if err == nil {
		err = checkRedisFiles(c)
	}
	if err != nil {
		return WrongSetting{err}
	}
	if err := CheckListeners(c); err != nil {
		return err
	}
	live := config.NewLive(c)
	renewal := newRenewal(live)
	creds, err := followCredentials(live)
	if err == nil {
		err = live.Prepare([]string{"cache.max_size"}, checkCacheDisk)
	}
	if err != nil {
		return WrongSetting{err}
	}
	TuneGC(p.Getenv, keepToBudget(c))

	log, err := logging.Open(logging.Options{File: c.Log.File, Stderr: p.Stderr, Format: c.Log.Format, Level: c.Log.Level, HideKeys: c.Log.HideKeys})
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
	if p.Warning != "" {
		log.Warn().Msg(p.Warning)
	}
	service := systemd{p.Getenv("NOTIFY_SOCKET"), log.Logger}
	for forgetNode := live.Scope(); ; forgetNode() {
		n, end, err := startUntil(signals, c.Server.DrainTimeout, log, func() (*node, error) { return startNode(live, read, creds, log) })
		if errors.Is(err, errOtherDefaults) && end == nil {
			continue
		}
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
		if stopped == nil && errors.Is(end.rejected, member.ErrOldPlace) {
			log.Warn().Err(end.rejected).Msg("the node starts again in its old place and is filled by the others")
			continue
		}
		if stopped == nil && errors.Is(end.rejected, errOtherDefaults) {
			log.Info().Str("profile", live.Config().Cluster.Profile).Msg("the node starts again with the profile of its cluster")
			continue
		}
		if stopped == nil && errors.Is(end.rejected, member.ErrRejoin) {
			log.Warn().Err(end.rejected).Msg("the node starts again without its data")
			continue
		}
		if errors.Is(end.rejected, member.ErrLeft) && stopped == nil {
			log.Close(logTimeout) // so that the next line is the last one
			fmt.Fprintf(p.Stderr, "kvstore: %s was decommissioned and has left the cluster; all its data has moved, and its directory %s can be deleted\n", c.Node.Name, c.Storage.Dir)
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
			n.linger(c, signals, service)
			return got.String(), nil
		case <-n.shutdownRequested:
			return "SHUTDOWN", nil
		case err := <-n.cluster.Members.Refused():
			if errors.Is(err, member.ErrLeft) {
				return "decommissioned", err
			}
			if errors.Is(err, errOtherDefaults) {
				return "profile", err
			}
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

// linger serves clients after a signal: first until the cluster can spare the node, and then while those who route
// clients hear that it is not ready. A second signal ends both.
func (n *node) linger(c *config.Config, signals <-chan os.Signal, service systemd) {
	wait, delay := c.Server.StopWait, c.Server.StopDelay
	if wait+delay == 0 {
		return
	}
	service.stopping(wait + delay + c.Server.DrainTimeout)
	hurried, hurry := context.WithCancel(context.Background())
	defer hurry()
	second := SecondSignal(signals, hurried.Done())
	go func() {
		defer hurry()
		select {
		case <-second:
		case <-n.shutdownRequested:
		case <-hurried.Done():
		}
	}()
	patience, cancel := context.WithTimeout(hurried, wait)
	defer cancel()
	n.cluster.Spare.AwaitTurn(patience, func(why error) {
		n.waitsToStop.Store(new(why.Error()))
		n.log.Warn().Err(why).Stringer("server.stop_wait", wait).Msg("the node serves until the cluster can spare it")
	})
	n.waitsToStop.Store(nil)
	if n.leaving.Store(true); delay > 0 {
		n.log.Info().Stringer("server.stop_delay", delay).Msg("the node serves until clients are routed elsewhere")
	}
	select {
	case <-time.After(delay):
	case <-hurried.Done():
	}
}

// stopObstacle returns why the node has not stopped although it has got a signal, or "".
func (n *node) stopObstacle() string {
	if why := n.waitsToStop.Load(); why != nil {
		return *why
	}
	return ""
}

// checkStarted returns an error until the node waits for signals.
func (n *node) checkStarted() error {
	if !n.running.Load() {
		return errors.New("the node is starting")
	}
	return nil
}

// routable returns why no clients should be routed to the node, or nil.
func (n *node) routable() error {
	if err := n.checkStarted(); err != nil {
		return err
	}
	if n.leaving.Load() {
		return errors.New("the node is about to stop")
	}
	return n.cluster.Reachable()
}

// WrongSetting is an error that another start would meet again.
type WrongSetting struct{ error }

func (w WrongSetting) Unwrap() error { return w.error }
