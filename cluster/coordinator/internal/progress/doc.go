// Package progress knows whether slow work gets on at this node, and tells other nodes that their requests still run.
// It is the only sender of wire.Running. Package deadline says what that means for the two ends of a request.
//
// A sign names one request. A Ticker sends one in deadline.Every while a transaction or a branch runs (Keep), while a
// long write or merge gets on (KeepWorking), and while a write waits behind a claim (Watch). A script may take any
// time, so signs have no limit.
//
// Moved notes the progress of the node as a whole, which sends no message. Requests that wait here get more time by it.
//
// All methods may be called concurrently.
package progress
