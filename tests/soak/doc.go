// Package soak keeps three real nodes under a steady load for a long time, and checks that nothing
// grows and nothing is lost. `make soak FOR=1h` runs it.
//
// The load has sessions with deadlines, job queues, and trimmed streams with consumer groups. Its
// rate is fixed and its live data is bounded. Each client checks every reply against its own model.
// Small memtables and a short life of tombstones bring the steady state within a few minutes.
//
// Two nodes restart in turn, in order and by kill -9. The first node runs throughout, so that no
// restart hides a leak.
//
// Judge compares the second sixth of the run with the last one. Both have the same restarts.
package soak
