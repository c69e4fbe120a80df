package inflight

import (
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Resumer is a request that waits for no message, only until it is woken.
type Resumer interface {
	// Resume is called once, by the first to wake the request. Its id is free by then.
	Resume(why Reason)
}

// ResumeFunc is a function as a Resumer.
type ResumeFunc func(why Reason)

// Resume implements Resumer.
func (f ResumeFunc) Resume(why Reason) { f(why) }

// Park is Add for a Resumer. Another goroutine may resume it before Park returns.
func (p *Table) Park(r Resumer, size int) (id uint64, ok bool) { return p.Add(&parked{p, r}, size) }

// ParkBegun is Park for a request that was admitted before.
func (p *Table) ParkBegun(r Resumer, size int) (id uint64, ok bool) {
	return p.AddBegun(&parked{p, r}, size)
}

// parked is a Resumer as a Waiter.
type parked struct {
	table   *Table
	request Resumer
}

func (p *parked) Wake(id uint64, why Reason) {
	if p.table.Remove(id) {
		p.request.Resume(why)
	}
}

func (*parked) Receive(uint64, ring.NodeID, *wire.Message) {}

func (*parked) Lost(uint64, ring.NodeID) {}
