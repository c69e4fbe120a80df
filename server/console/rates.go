package console

import (
	"slices"
	"time"
)

// rates are the Figures that follow from the growth of a node's Counters.
type rates struct {
	reads, siblingReads    float64
	writes, others         float64
	failures, hits, misses float64
	errors                 map[string]float64
	latency                []int64
}

// ratesBetween returns the rates of the period between two readings.
func ratesBetween(before, now *Counters, period time.Duration) rates {
	rate := func(before, now uint64) float64 {
		if now < before { // CONFIG RESETSTAT has cleared the counter
			before = 0
		}
		return float64(now-before) / period.Seconds()
	}
	r := rates{
		reads: rate(before.Reads, now.Reads), siblingReads: rate(before.SiblingReads, now.SiblingReads), writes: rate(before.Writes, now.Writes),
		failures: rate(before.Failures, now.Failures), hits: rate(before.Hits, now.Hits), misses: rate(before.Misses, now.Misses),
		others: rate(before.Others, now.Others), errors: map[string]float64{}, latency: slices.Clone(now.Latency),
	}
	for code, count := range now.Errors {
		if count != before.Errors[code] {
			r.errors[code] = rate(before.Errors[code], count)
		}
	}
	for i, earlier := range before.Latency {
		r.latency[i] -= earlier
	}
	return r
}

// fill copies the rates into the figures of their node.
func (r *rates) fill(f *Figures) {
	f.Reads, f.SiblingReads, f.Writes, f.Latency = r.reads, r.siblingReads, r.writes, r.latency
	f.Others = r.others
	f.Errors, f.Failures, f.Hits, f.Misses = r.errors, r.failures, r.hits, r.misses
}
