package server

import (
	"kvstore/server/admission"
)

// lane is a kind of commands with a gate of its own. So reads go on while writes wait for a disk.
type lane uint8

const (
	readLane lane = iota
	writeLane
	lanes
)

// gates has the gate of each lane.
type gates [lanes]*admission.Gate

func (g *gates) isAnyShut() bool { return g[readLane].IsShut() || g[writeLane].IsShut() }

// pass is what a command under way holds of a gate. The zero pass holds nothing.
type pass struct {
	ticket admission.Ticket
	lane   lane
}

// turns is a session's side of the gates. It knows whether the session waits for other clients.
type turns struct {
	gates   *gates
	clients [lanes]admission.Client
	ended   [lanes]admission.Ticket // the work that has ended since the last report
	isDue   bool                    // the session waits for its turnWork
}

// init takes the function that posts the session's turnWork.
func (t *turns) init(g *gates, wake func()) {
	t.gates = g
	for i := range t.clients {
		t.clients[i].Wake = wake
	}
}

// ask is admission.Gate.Ask.
func (t *turns) ask(l lane, cost, ready int) bool {
	t.isDue = !t.gates[l].Ask(&t.clients[l], cost, ready)
	if t.isDue {
		t.gates[1-l].Pass(&t.clients[1-l])
	}
	return !t.isDue
}

func (t *turns) begin(l lane, cost, ready int) pass {
	return pass{t.gates[l].Begin(&t.clients[l], cost, ready), l}
}

// end takes a pass back, and empties it.
func (t *turns) end(p *pass) {
	if p.ticket != (admission.Ticket{}) && !t.ended[p.lane].Add(p.ticket) {
		t.report()
		t.ended[p.lane] = p.ticket
	}
	*p = pass{}
}

// report tells the gates what has ended. Once in a turn of the event loop suffices.
func (t *turns) report() {
	for l, ticket := range t.ended {
		if ticket != (admission.Ticket{}) {
			t.gates[l].End(ticket)
			t.ended[l] = admission.Ticket{}
		}
	}
}

// giveWay lets the other clients of the event loop go first.
func (t *turns) giveWay() {
	t.pass()
	t.isDue = true
	t.clients[readLane].Wake()
}

// take ends a wait.
func (t *turns) take() { t.isDue = false }

// pass gives back the credit of a turn, unless the session waits for the next one.
func (t *turns) pass() {
	for l := 0; l < len(t.clients) && !t.isDue; l++ {
		t.gates[l].Pass(&t.clients[l])
	}
}

func (t *turns) close() {
	t.report()
	for l := range t.clients {
		t.gates[l].Leave(&t.clients[l])
	}
}
