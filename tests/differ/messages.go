package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/linear"
)

// channel is where a story publishes. Its messages all differ.
const channel = "@news"

var (
	errDelivery     = errors.New("a subscriber gets other messages than were published")
	errMessageOrder = errors.New("messages contradict the order of commits")
)

// messages returns what the step publishes if it runs.
func (s step) messages() (texts []string) {
	for _, args := range s.calls {
		if args[0] == "PUBLISH" && len(args) == 3 {
			texts = append(texts, args[2])
		}
	}
	return texts
}

// hasRun reports whether the calls of the request are known to have run.
func (r *request) hasRun() bool {
	return r.Outcome == linear.Acknowledged && !r.reply.Error && (!spellings[r.spelling].several || len(r.reply.Items) > 0)
}

// listen reads the messages of a run that has ended. It waits for those that are due, unless a fault may have lost them.
func (p *play) listen(c client, f *faults) {
	var due []string
	for _, q := range p.requests {
		if q.hasRun() {
			due = append(due, q.messages()...)
		}
	}
	patience := aftermath
	if len(f.during(p.began, time.Now())) > 0 {
		patience = catchUp
	}
	for {
		var r lab.Reply
		var err error
		if len(due) > 0 {
			r, err = c.Receive(patience)
		} else {
			r, err = c.Do(patience, "PING") // any surplus comes before its reply
		}
		if err != nil || len(r.Items) != 3 {
			return
		}
		p.heard = append(p.heard, r.Items[2].Text)
		due = slices.DeleteFunc(due, func(text string) bool { return text == r.Items[2].Text })
	}
}

// checkDelivery checks that each message has arrived once, and in the order of its connection. See messagesGetLost for
// requests beside a fault.
func (p *play) checkDelivery() error {
	var last [1 + maxClients]struct {
		at     int
		isLate bool
	}
	for _, q := range p.requests {
		for _, text := range q.messages() {
			at, before, what := slices.Index(p.heard, text), &last[q.client], ""
			switch {
			case at >= 0 && slices.Contains(p.heard[at+1:], text):
				what = "comes twice"
			case at >= 0 && !q.hasRun() && !q.isUnknown():
				what = "is from a request without effect"
			case !q.hasRun() || q.meetsFault:
			case at < 0:
				what = "is missing"
			case at < before.at && !before.isLate:
				what = "passes an earlier one of its connection"
			default:
				before.at, before.isLate = at, q.mayPublishLate()
			}
			if what != "" {
				return fmt.Errorf("%w: %s %s", errDelivery, text, what)
			}
		}
	}
	return nil
}

// mayPublishLate reports whether messagesGetLost can hold for a transaction. It waits 0.1 s for the nodes of
// subscribers, so a quicker reply proves that none was late.
func (r *request) mayPublishLate() bool {
	return r.meetsFault || spellings[r.spelling].several && r.Return-r.Call >= 100*time.Millisecond
}

// heardBefore returns the transactions that have committed before one, according to the subscriber.
func (p *play) heardBefore(q *request) (earlier []*request) {
	place := func(r *request) int {
		if texts := r.messages(); len(texts) > 0 && spellings[r.spelling].several && r.hasRun() && !r.mayPublishLate() {
			return slices.Index(p.heard, texts[0])
		}
		return -1
	}
	if own := place(q); own > 0 {
		for _, o := range p.requests {
			if at := place(o); at >= 0 && at < own && q.writesKeyOf(o.step) {
				earlier = append(earlier, o)
			}
		}
	}
	return earlier
}

// writesKeyOf reports whether two steps write a common key.
func (s step) writesKeyOf(other step) bool {
	return slices.ContainsFunc(keyNames(), func(name string) bool { return s.writes(name) && other.writes(name) })
}
