package pace

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var clients = Load{Requests: 1000}

func beside(l Load, processors int) *Pacer { return New(func() Load { return l }, processors) }

func isNear(got, want float64) bool { return got >= 0.95*want && got <= 1.05*want }

func TestTasksShareWhatClientsLeave(t *testing.T) {
	const records, each = 10_000, 5 * time.Microsecond
	for _, c := range []struct {
		name              string
		load              Load
		processors, tasks int
		want              float64 // processors that all tasks use
	}{
		{"idle", Load{}, 2, 2, 2},
		{"only probes", Load{Requests: 10}, 2, 2, 2},
		{"clients", clients, 2, 1, 0.125},
		{"many tasks", clients, 2, 8, 0.125},
		{"many processors", clients, 32, 8, 2},
		{"overloaded", Load{Requests: 1e6, Waiting: 1e4, Late: time.Second, Pressed: true}, 2, 1, 0.125},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := beside(c.load, c.processors), time.Now()
			var tasks sync.WaitGroup
			for range c.tasks {
				tasks.Go(func() {
					task := p.Begin(t.Context())
					defer task.Rest()
					for range records {
						time.Sleep(each)
						task.Step()
					}
				})
			}
			tasks.Wait()
			if used := float64(c.tasks) * (records * each).Seconds() / time.Since(began).Seconds(); !isNear(used, c.want) {
				t.Errorf("%s: the tasks use %.2f processors, want %.2f", c.name, used, c.want)
			}
		})
	}
}

// An idle hour earns no burst, and a slice that has hung for an hour costs no more than a long one.
func TestThePastCountsLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := beside(clients, 2)
		for _, took := range []time.Duration{longestSlice, time.Hour} {
			time.Sleep(time.Hour)
			task := p.Begin(t.Context())
			time.Sleep(took)
			began := time.Now()
			if task.Rest(); time.Since(began) != 7*longestSlice {
				t.Errorf("after a slice of %v the task rests for %v", took, time.Since(began))
			}
		}
	})
}

func TestSlicesHaveAllRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := make([]int, 1000)
		for i := range records {
			records[i] = i
		}
		ended, end := context.WithCancel(t.Context())
		end()
		for _, c := range []struct {
			ctx   context.Context
			load  Load
			rests bool
		}{{t.Context(), Load{}, false}, {t.Context(), clients, true}, {ended, clients, false}} {
			var got []int
			withoutRests := time.Now()
			for slice := range Slices(c.ctx, beside(c.load, 2), records) {
				time.Sleep(longestSlice)
				got, withoutRests = append(got, slice...), withoutRests.Add(longestSlice)
			}
			if rested := time.Since(withoutRests); !slices.Equal(got, records) || (rested > 0) != c.rests {
				t.Errorf("%+v: %d records, and %v of rest", c, len(got), rested)
			}
		}
	})
}

func TestExchangesCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for load, want := range map[Load]time.Duration{{}: 0, clients: time.Second} {
			p, began := beside(load, 2), time.Now()
			for range 1000 {
				p.Exchanged(t.Context())
			}
			if took := time.Since(began); took.Round(time.Second) != want {
				t.Errorf("beside %+v a thousand requests took %v", load, took)
			}
		}
	})
}

// Cold long values are such records. Longer rests would only prolong the time without a replica.
func TestRecordsThatWaitForTheDiskKeepTheirRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers, records, each = 4, 10_000, 200 * time.Microsecond
		p, began := beside(clients, 2), time.Now()
		var tasks sync.WaitGroup
		for range readers {
			tasks.Go(func() {
				task := p.Begin(t.Context())
				for range records {
					time.Sleep(each)
					task.Step()
				}
			})
		}
		tasks.Wait()
		if rate := readers * records / time.Since(began).Seconds(); rate < 12_000 {
			t.Errorf("%.0f records a second", rate)
		}
	})
}

func TestTasksTakeIdleProcessors(t *testing.T) {
	const records, each = 4_000_000, 5 * time.Microsecond // far longer than the first measurements
	for _, c := range []struct {
		name       string
		load       Load
		used, idle float64 // processors
		want       float64
	}{
		{"two idle processors", clients, 1, 2, 0.75},
		{"the last idle processor", clients, 1, 1, 0.25},
		{"other programs use them", clients, 1, 0, 0.25},
		{"the process has reached its limit", clients, 4, 30, 0.25},
		{"requests wait", Load{Requests: 1000, Waiting: 1e4}, 1, 2, 0.25},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := beside(c.load, 4), time.Now()
			clock := func(processors float64) func() time.Duration {
				return func() time.Duration { return time.Duration(processors * float64(time.Since(began))) }
			}
			p.UseIdle(Clocks{Used: clock(c.used), Idle: clock(c.idle)})
			task := p.Begin(t.Context())
			for range records / sliceRecords {
				time.Sleep(sliceRecords * each)
				task.Rest()
			}
			if used := (records * each).Seconds() / time.Since(began).Seconds(); !isNear(used, c.want) {
				t.Errorf("%s: the task uses %.3f processors, want %.3f", c.name, used, c.want)
			}
		})
	}
}

func TestUrgentTasksRestOnlyOnABusyNode(t *testing.T) {
	for load, rests := range map[Load]bool{{Requests: 1000}: false, {Requests: 1000, Late: lateSome}: true, {Requests: 1000, Pressed: true}: true} {
		synctest.Test(t, func(t *testing.T) {
			task, began := New(func() Load { return load }, 2).Begin(Urgent(t.Context())), time.Now()
			time.Sleep(longestSlice)
			if task.Rest(); time.Since(began) > longestSlice != rests {
				t.Errorf("%+v: a slice and its rest took %v", load, time.Since(began))
			}
		})
	}
}
