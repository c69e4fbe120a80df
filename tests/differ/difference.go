package main

import (
	"errors"
	"fmt"
	"strings"

	"kvstore/tests/linear"
)

// difference is a run that Redis could not have had.
type difference struct {
	*play
	cause error // a *linear.Mismatch, or it wraps the error that names its kind
}

// differs returns a difference that belongs to no single story.
func (c *cluster) differs(cause error) *difference {
	return &difference{&play{story: story{setup: c.setup, cluster: c.condition}}, cause}
}

// culprit returns the request whose reply no order explains, or nil.
func (d *difference) culprit() *request {
	for _, q := range d.requests {
		if mismatch, ok := d.cause.(*linear.Mismatch); ok && mismatch.Op == &q.Op {
			return q
		}
	}
	return nil
}

// kind returns a text that similar differences share.
func (d *difference) kind() string {
	switch q := d.culprit(); {
	case q != nil && q.reply.Error:
		return fmt.Sprintf("the reply %.60s", q.reply.Text)
	case q != nil:
		return "another reply than that of Redis"
	}
	cause := d.cause
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	return fmt.Sprint(cause)
}

func (d *difference) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n", d.cause)
	culprit := d.culprit()
	for _, q := range d.requests {
		if q == culprit {
			fmt.Fprintf(&b, "\n> %s", q)
		} else {
			fmt.Fprintf(&b, "\n  %s", q)
		}
	}
	if d.has("PUBLISH") {
		fmt.Fprintf(&b, "\n  the subscriber got %v", d.heard)
	}
	fmt.Fprintf(&b, "\n\nSTORY='%v' make differ", d.story)
	return b.String()
}
