package linear

import (
	"sync/atomic"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

// stepsPerLook is the number of steps of a search between two looks at the clock.
const stepsPerLook = 1024

// Search looks for an order in which the model accepts a history. It returns Unknown once the process has spent limit
// of CPU time. Real time does not count, so the load of the machine changes no verdict.
func Search(model porcupine.Model, history []porcupine.Operation, limit time.Duration) porcupine.CheckResult {
	var steps atomic.Int64
	var isSpent atomic.Bool
	end, step := cpuTime()+limit, model.Step
	model.StepContext = nil // it would take the place of Step
	model.Step = func(state, in, out any) (bool, any) {
		if steps.Add(1)%stepsPerLook == 0 && cpuTime() > end {
			isSpent.Store(true)
		}
		if isSpent.Load() {
			return false, state
		}
		return step(state, in, out)
	}
	switch {
	case porcupine.CheckOperations(model, history):
		return porcupine.Ok
	case isSpent.Load():
		return porcupine.Unknown
	}
	return porcupine.Illegal
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for bad arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
