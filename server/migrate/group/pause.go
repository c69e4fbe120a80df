package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvstore/resp/client"
)

const (
	// lease is the time after which a pause ends by itself if this process dies.
	lease   = 3 * time.Second
	renewal = 500 * time.Millisecond
)

// Pause holds the writes of masters and of their replicas. A replica stays paused when it is promoted, so no
// failover opens a way for writes. It changes no setting of a server or Sentinel. The zero Pause holds nothing.
type Pause struct {
	dial    Dialer
	servers []Server
	watched bool // by Sentinels
	stop    context.CancelFunc
	renewer sync.WaitGroup
}

// Begin holds the writes until Keep or Release. The caller must call Release after an error too.
func (p *Pause) Begin(ctx context.Context, dial Dialer, groups []Survey, watched bool) error {
	p.dial, p.watched = dial, watched
	for _, v := range groups {
		p.servers = append(p.servers, v.Master)
	}
	if err := p.atAll(ctx, holdFor(lease)); err != nil {
		return err
	}
	catchingUp, cancel := context.WithTimeout(ctx, lease/3)
	defer cancel()
	for _, v := range groups { // a paused replica applies nothing, so its readers would miss the last writes
		end := dial.look(catchingUp, v.Master.Host).Offset
		for _, r := range v.Replicas {
			for r.linked && r.Offset < end && wait(catchingUp, renewal/50) {
				r = dial.look(catchingUp, r.Host)
			}
		}
		p.servers = append(p.servers, v.Replicas...)
	}
	var renewing context.Context
	renewing, p.stop = context.WithCancel(ctx)
	p.renewer.Go(func() {
		for wait(renewing, renewal) {
			_ = p.atAll(ctx, holdFor(lease)) // the caller notices a write in the stream
			p.reassure(ctx)
		}
	})
	return p.atAll(ctx, holdFor(lease))
}

func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

func holdFor(d time.Duration) func(*client.Conn) error {
	return func(c *client.Conn) error {
		_, err := c.Do("CLIENT", "PAUSE", strconv.FormatInt(d.Milliseconds(), 10), "WRITE")
		return err
	}
}

func (p *Pause) atAll(ctx context.Context, fn func(*client.Conn) error) error {
	errs := make([]error, len(p.servers))
	var all sync.WaitGroup
	for i, s := range p.servers {
		all.Go(func() {
			if err := p.dial.talk(ctx, s.Host, fn); err != nil {
				errs[i] = fmt.Errorf("%s: %w", s.Host, err)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// Covers reports whether the pause holds each process of the groups.
func (p *Pause) Covers(groups []Survey) bool {
	isFree := func(s Server) bool {
		return !slices.ContainsFunc(p.servers, func(held Server) bool { return held.Run == s.Run && held.IsMaster == s.IsMaster })
	}
	return !slices.ContainsFunc(groups, func(v Survey) bool { return isFree(v.Master) || slices.ContainsFunc(v.Replicas, isFree) })
}

func (p *Pause) endRenewal() {
	if p.stop != nil {
		p.stop()
		p.renewer.Wait()
	}
}

// Keep holds the writes for a time from now on, whatever happens to this process.
func (p *Pause) Keep(ctx context.Context, d time.Duration) error {
	p.endRenewal()
	return p.atAll(ctx, holdFor(d))
}

// Release ends the pause, even if ctx has ended.
func (p *Pause) Release(ctx context.Context) {
	p.endRenewal()
	_ = p.atAll(context.WithoutCancel(ctx), func(c *client.Conn) error { // the pause also ends by itself
		_, err := c.Do("CLIENT", "UNPAUSE")
		return err
	})
}

// Attend keeps the Sentinels from a failover for the time that Keep was given, and then returns.
func (p *Pause) Attend(ctx context.Context, d time.Duration) {
	for end := time.Now().Add(max(d, lease)); time.Now().Before(end) && wait(ctx, renewal/2); {
		p.reassure(ctx)
	}
}

func (p *Pause) reassure(ctx context.Context) {
	if p.watched {
		_ = p.atAll(ctx, unblockSentinels) // after a failure they may promote a replica, which is paused
	}
}
