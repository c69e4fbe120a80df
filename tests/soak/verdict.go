package soak

import (
	"fmt"
	"slices"
	"time"
)

// fewestSamples is the least that a window needs for its tenths to differ from its extremes.
const fewestSamples = 20

// Sample is a value at a time since the start of the run.
type Sample struct {
	At    time.Duration
	Value float64
}

// Tolerance says how much a quantity may rise: by a Share of its early value, plus Slack.
type Tolerance struct {
	Share, Slack float64
	// TroughOnly ignores the peaks. It is for times, which other work on the machine can only raise.
	TroughOnly bool
}

func (t Tolerance) allows(early, late float64) bool { return late <= early*(1+t.Share)+t.Slack }

// Band is the range of a window without its lowest and its highest tenth.
//
// Memtables and compactions make sawtooth patterns, so two single samples say nothing. A band does
// not depend on the phase, provided that the window has a whole tooth.
type Band struct{ Trough, Peak float64 }

// Verdict compares the second sixth of a run with the last one.
type Verdict struct {
	Early, Late Band
	Grew        bool
}

// Judge returns the verdict on the series of a run of the given length. It fails if a window has
// too few samples.
func Judge(series []Sample, length time.Duration, t Tolerance) (Verdict, error) {
	early, err := band(series, length/6, length/3)
	if err != nil {
		return Verdict{}, err
	}
	late, err := band(series, length-length/6, length)
	if err != nil {
		return Verdict{}, err
	}
	steady := t.allows(early.Trough, late.Trough) && (t.TroughOnly || t.allows(early.Peak, late.Peak))
	return Verdict{Early: early, Late: late, Grew: !steady}, nil
}

func band(series []Sample, from, to time.Duration) (Band, error) {
	var values []float64
	for _, s := range series {
		if from <= s.At && s.At <= to {
			values = append(values, s.Value)
		}
	}
	if len(values) < fewestSamples {
		return Band{}, fmt.Errorf("%d samples from %v to %v, want %d", len(values), from, to, fewestSamples)
	}
	slices.Sort(values)
	tenth := len(values) / 10
	return Band{Trough: values[tenth], Peak: values[len(values)-1-tenth]}, nil
}
