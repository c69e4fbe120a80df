package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Plan is the schedule of a run: when clients work, and which fault strikes which machine. It is
// complete before the run begins, so that Shrink can shorten it.
type Plan struct {
	// Length is the time from the first operation to the end of all faults.
	Length time.Duration
	// Rounds are the times at which clients begin to work. In each round they run PerRound
	// operations, and then wait for the next round.
	Rounds   []time.Duration
	PerRound int
	Strikes  []Strike
}

// Strike is one scheduled fault.
type Strike struct {
	Number  int // its position in the plan that the seed drew
	At      time.Duration
	Fault   Fault
	Machine int
	Draw    uint64 // random bits for the remaining decisions about the fault
	Length  time.Duration
}

func (s Strike) String() string {
	return fmt.Sprintf("%d: after %v %v of n%d, for %v", s.Number, s.At.Round(time.Millisecond), s.Fault, s.Machine, s.Length.Round(time.Millisecond))
}

const (
	// minLength is the minimum length of a long run.
	minLength = 10 * time.Minute
	// faultLead is how long before a round its faults may begin.
	faultLead = 2 * time.Second
)

// drawPlan draws the plan of a configuration. Rounds are far apart, short faults strike around each
// round, and some faults last for minutes.
func drawPlan(c *Config, r *rand.Rand) Plan {
	rounds := 4 + r.IntN(5)
	if c.short() {
		rounds = 2 + rounds%2
	}
	p := Plan{Length: c.scaled(minLength + time.Duration(r.Int64N(int64(5*time.Minute)))), PerRound: (c.Ops + rounds - 1) / rounds}
	each := p.Length / time.Duration(rounds)
	busy := time.Duration(p.PerRound)*c.ThinkTime/time.Duration(max(c.Clients+c.Pipeliners*longestPipeline/2, 1)) + 2*faultLead
	for i := range rounds {
		p.Rounds = append(p.Rounds, time.Duration(i)*each+faultLead+time.Duration(r.Int64N(int64(each/4))))
	}
	for i, at := range p.Rounds {
		p.drawStrikes(c, r, at-faultLead, busy)
		if i > 0 && len(c.Faults) > 0 && r.IntN(3) == 0 {
			// This is long enough for a machine to miss more than a whole round.
			p.add(c, r, at-faultLead-time.Duration(r.Int64N(int64(each/2))), c.scaled(20*time.Second)+time.Duration(r.Int64N(int64(each))))
		}
	}
	for _, f := range c.Once {
		s := p.add(c, r, time.Duration(r.Int64N(int64(p.Length*3/4))), c.scaled(10*time.Second+time.Duration(r.Int64N(int64(2*time.Minute)))))
		s.Fault = f
	}
	p.number()
	return p
}

// number sorts the strikes by time and numbers them.
func (p *Plan) number() {
	slices.SortStableFunc(p.Strikes, func(a, b Strike) int { return int(a.At - b.At) })
	for i := range p.Strikes {
		p.Strikes[i].Number = i
	}
}

// drawStrikes draws a sequence of faults within a period.
func (p *Plan) drawStrikes(c *Config, r *rand.Rand, from, during time.Duration) {
	if len(c.Faults) == 0 || c.FaultEvery == 0 {
		return
	}
	gap := func() time.Duration { return time.Duration(r.ExpFloat64() * float64(c.FaultEvery)) }
	for at := from + gap(); at < from+during; at += gap() {
		p.add(c, r, at, time.Duration((0.1+r.ExpFloat64())*float64(c.FaultFor)))
	}
}

// add draws one strike.
func (p *Plan) add(c *Config, r *rand.Rand, at, length time.Duration) *Strike {
	s := Strike{At: max(0, at), Machine: c.Spared + r.IntN(c.Machines-c.Spared), Draw: r.Uint64(), Length: length}
	if least, most := c.FaultBetween[0], c.FaultBetween[1]; most > 0 {
		s.Length = least + time.Duration(r.Int64N(int64(most-least)))
	}
	if len(c.Faults) > 0 {
		s.Fault = c.Faults[r.IntN(len(c.Faults))]
	}
	p.Strikes = append(p.Strikes, s)
	return &p.Strikes[len(p.Strikes)-1]
}

// keep returns the plan with only the strikes of the given numbers.
func (p Plan) keep(numbers []int) Plan {
	p.Strikes = slices.DeleteFunc(slices.Clone(p.Strikes), func(s Strike) bool { return !slices.Contains(numbers, s.Number) })
	return p
}

// numbers returns the numbers of the strikes.
func (p Plan) numbers() (all []int) {
	for _, s := range p.Strikes {
		all = append(all, s.Number)
	}
	return all
}
