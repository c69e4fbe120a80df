// Package hlc implements the hybrid logical clock that timestamps write events (Kulkarni et al.,
// Logical Physical Clocks, 2014). A timestamp is the physical time in milliseconds and a logical
// counter. The counter orders events of the same millisecond, and those made while the physical
// clock stands still or goes back.
//
// # Timestamps
//
//	0x018bcfe568000007 = 1700000000000 ms (48 bits) ‖ 7 (16 bits)
//
// Now returns the physical clock, or one more than the last timestamp if that is greater. So the
// 65536th event of a millisecond carries into the next millisecond. Observe advances the clock past
// a timestamp of another node, so an event is always later than everything it has seen.
//
// # No timestamp is issued twice
//
// A timestamp and its node identify a write event for ever. So a restarted node must not issue a
// timestamp again, even if the physical clock was set back in between. The clock issues nothing
// beyond a bound that Reserve made durable, and a restart begins above that bound:
//
//	physical      bound on disk
//	   |<- window ----->|
//	...t t t t          |          first run, killed here
//	                    |t t t     second run, begins above the bound
//
// The owner of a clock extends the bound in the background, long before it is reached: a ticker
// asks UntilLow and calls Extend. Where the disk is slow, the bound is further ahead. If the bound is
// reached all the same, Now writes a new one itself. With Options.Kept it must not wait for the
// disk: it wakes the owner, and soon gives up with ErrReserving. A caller that can wait then watches Late.
//
// After a restart the clock may be ahead of the physical clock; Lead returns by how much. Peers
// refuse timestamps more than MaxAhead ahead, so the owner waits until Lead is below that before it
// coordinates writes.
//
// # Steps of the physical clock
//
// Timestamps never go back, so a wrong time that was issued once stays. Two rules deal with that (steps.go):
//
//   - After a step, the clock issues and reserves nothing new while other nodes dispute the step. So one wrong clock
//     leaves no trace, and its node serves as soon as it is right again.
//   - If the clocks of most nodes are set back, timestamps go on by the slow clock: the monotonic one at half its rate.
//     Nodes whose physical clocks agree Follow the latest among them, until the physical clocks have caught up.
//
// So a timestamp may be far ahead of the time of day. Only the physical clock says whether a deadline has passed.
package hlc
