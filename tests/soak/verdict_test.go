package soak

import (
	"math"
	"testing"
	"time"
)

// hourOf samples a function of the minute every five seconds.
func hourOf(value func(minute float64) float64) (series []Sample) {
	for at := time.Duration(0); at <= time.Hour; at += 5 * time.Second {
		series = append(series, Sample{at, value(at.Minutes())})
	}
	return series
}

// tooth rises from 0 to 1 within each period.
func tooth(minute, period float64) float64 { return math.Mod(minute, period) / period }

// during is 1 between two minutes, and 0 otherwise.
func during(minute, from, to float64) float64 {
	if from <= minute && minute <= to {
		return 1
	}
	return 0
}

func TestJudge(t *testing.T) {
	sizes, times := Tolerance{Share: 0.1, Slack: 2}, Tolerance{Share: 0.1, Slack: 2, TroughOnly: true}
	for _, c := range []struct {
		name      string
		tolerance Tolerance
		value     func(m float64) float64
		grew      bool
	}{
		{"constant", sizes, func(float64) float64 { return 100 }, false},
		{"falling", sizes, func(m float64) float64 { return 100 - m }, false},
		{"warming up for ten minutes", sizes, func(m float64) float64 { return 10 * min(m, 10) }, false},
		{"a sawtooth, low at minute 10 and high at the end", sizes, func(m float64) float64 { return 100 + 100*tooth(m, 10.0/3+0.001) }, false},
		{"a sawtooth that does not divide the window", sizes, func(m float64) float64 { return 100 + 100*tooth(m, 7) }, false},
		{"a short spike at the end", sizes, func(m float64) float64 { return 100 + 900*during(m, 59.5, 60) }, false},
		{"a small count within the slack", sizes, func(m float64) float64 { return 3 + 2*during(m, 30, 60) }, false},
		{"a leak", sizes, func(m float64) float64 { return 100 + m/2 }, true},
		{"a leak under a far larger sawtooth", sizes, func(m float64) float64 { return 100 + m + 1000*tooth(m, 2) }, true},
		{"a leak behind an early spike", sizes, func(m float64) float64 { return 100 + m/2 + 900*during(m, 10, 10.5) }, true},
		{"a leak with a dip at the end", sizes, func(m float64) float64 { return 100 + m/2 - 100*during(m, 59.5, 60) }, true},
		{"teeth that grow from one floor", sizes, func(m float64) float64 { return 100 + m*tooth(m, 2) }, true},
		{"a step", sizes, func(m float64) float64 { return 100 + 20*during(m, 40, 60) }, true},
		{"times on a machine that is busy for a while", times, func(m float64) float64 { return 100 + 900*during(m, 52, 60) }, false},
		{"times that rise", times, func(m float64) float64 { return 100 + m }, true},
	} {
		v, err := Judge(hourOf(c.value), time.Hour, c.tolerance)
		if err != nil || v.Grew != c.grew {
			t.Errorf("%s: %+v, %v", c.name, v, err)
		}
	}
}

func TestJudgeNeedsBothWindows(t *testing.T) {
	whole := hourOf(func(float64) float64 { return 1 })
	for name, series := range map[string][]Sample{"no end": whole[:len(whole)/2], "no beginning": whole[len(whole)/2:], "nothing": nil} {
		if v, err := Judge(series, time.Hour, Tolerance{}); err == nil {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
