//go:build linux

package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
	"kvstore/benchmarks/publish/publishtest"
)

func TestWritesThatHangOrFailAddNothingToThePause(t *testing.T) {
	const election, flush = 295 * time.Millisecond, 52 * time.Millisecond
	for name, withoutLeader := range map[string]func(context.Context) error{
		"hang": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"fail": func(context.Context) error { return refusal("NOQUORUM") },
	} {
		synctest.Test(t, func(t *testing.T) {
			killed := time.Now()
			at, err := firstSuccess(t.Context(), func(ctx context.Context) error {
				if time.Since(killed) < election {
					return withoutLeader(ctx)
				}
				return harness.Sleep(ctx, flush)
			})
			if late := at.Sub(killed) - election - flush; err != nil || late < 0 || late > probeEvery {
				t.Errorf("writes that %s: a pause of %v, error %v", name, at.Sub(killed), err)
			}
		})
	}
}

func TestClusterThatNeverRecoversIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := firstSuccess(ctx, func(context.Context) error { return refusal("NOQUORUM") }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got error %v", err)
		}
	})
}

func TestPageHasTheBlockOfFailovers(t *testing.T) {
	publishtest.Enter(t, "../..", failoverBlock)
	if err := publish.Check(failoverBlock); err != nil {
		t.Error(err)
	}
}
