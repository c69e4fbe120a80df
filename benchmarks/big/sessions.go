//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/storage/vfs"
)

// sessions is the case -sessions: as many keys as a large node has, without their bytes. It takes hours, so it
// keeps its directory and notes each finished stage there. The same command goes on after an interruption, and
// repeats the stage that was running.
type sessions struct {
	life
	ledger
}

// ledger is what a run keeps in its directory.
type ledger struct {
	Keys    int
	Began   time.Time // the deadlines lie in the week after it
	Members int
	Results []string // of the finished stages
	// The keys below these have their second and their third value.
	Overwritten, Repaired int
}

// stage is a part of the run that may be repeated.
type stage struct {
	name string
	run  func(context.Context) (result string, err error)
}

// clientGCPercent leaves the processors to the node: the clients' heap is tiny, and would be collected all the time.
const clientGCPercent = 800

// sessionSettings let hints end at once, so that only a repair brings a replica what it has missed.
var sessionSettings = []string{"server.memory_budget=2GiB", "hints.max_age=1s"}

func (b *bench) sessions(ctx context.Context, keys int, dir string, spare int64) (err error) {
	if keys < 1000 || dir == "" {
		return errors.New("-sessions must be at least 1000, and needs -dir")
	}
	if b.dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	debug.SetGCPercent(clientGCPercent)
	s := &sessions{life{bench: b, d: new(dataset)}, ledger{Keys: keys, Began: time.Now(), Members: 1}}
	if err := s.resume(); err != nil {
		return err
	}
	if b.program == "" {
		if b.program, err = harness.Build(ctx, b.dir); err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() { stop(watchDisk(ctx, b.dir, spare)) }()
	if s.Kvstore, err = harness.StartKvstore(ctx, b.program, b.dir, s.Members, sessionSettings...); err != nil {
		return err
	}
	defer s.Close()
	s.d.addresses = []string{s.Nodes[0].Client}
	for i, next := range s.stages() {
		if i == len(s.Results) {
			if err := s.measure(ctx, next); err != nil {
				return fmt.Errorf("%s: %w; the same command goes on from there", next.name, err)
			}
		}
		fmt.Fprintf(b.out, "  %-14s %s\n", next.name, s.Results[i])
	}
	fmt.Fprintf(b.out, "the data stays in %s\n", b.dir)
	return nil
}

func (s *sessions) ledgerPath() string { return filepath.Join(s.dir, "sessions.json") }

// resume reads the ledger of the directory, or begins one.
func (s *sessions) resume() error {
	wanted := s.Keys
	text, err := os.ReadFile(s.ledgerPath())
	if errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(os.MkdirAll(s.dir, 0o755), s.save())
	}
	if err = cmp.Or(err, json.Unmarshal(text, &s.ledger)); err == nil && s.Keys != wanted {
		return fmt.Errorf("%s has a run with %d sessions", s.dir, s.Keys)
	}
	return err
}

func (s *sessions) save() error {
	text, err := json.MarshalIndent(s.ledger, "", "\t")
	if err != nil {
		return err
	}
	return vfs.WriteFile(vfs.OS{}, s.ledgerPath(), text)
}

// measure runs a stage, and notes its result with the costs at the first node.
func (s *sessions) measure(ctx context.Context, next stage) error {
	first := s.Servers()[0]
	since, pid, cpu, read := s.d.begin(), first.Pid(), cpuOf(first), ioOf("rchar", first)
	result, err := next.run(ctx)
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		return err
	}
	if first.Pid() != pid {
		cpu, read = 0, 0
	}
	done, cpu := since.end(), cpuOf(first)-cpu
	text := fmt.Sprintf("%v; %.1f s of CPU", done, cpu/1e6)
	if result == "" {
		result = fmt.Sprintf("%.1f µs for each", cpu/max(done.commands, 1))
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", first.Pid())) // the next stage notices a node that has ended
	s.Results = append(s.Results, fmt.Sprintf("%s, %.0f MB read of %.0f MB stored, peak memory %s; %s", text,
		(ioOf("rchar", first)-read)/megabyte, tableBytes(first.Dir)/megabyte, harness.Field(status, "VmHWM"), result))
	return s.save()
}

// tableBytes returns the size of a node's tables.
func tableBytes(dir string) (sum float64) {
	_ = filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil && filepath.Ext(name) == ".sst" { // files come and go
			sum += float64(info.Size())
		}
		return nil
	})
	return sum
}
