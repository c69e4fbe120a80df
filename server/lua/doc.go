// Package lua runs the scripts of EVAL and the functions of FCALL. Package vm is the language and
// package lib has its libraries. This package adds what Redis adds: the table redis, KEYS and ARGV,
// and the conversions between values and replies. It knows neither commands nor the cluster; Host
// and Peers stand for them.
//
// # The life of a script
//
// Engine.Compile turns text into a Script and caches it under its SHA-1. Engine.Run takes a machine
// from a pool and runs the script on the caller's goroutine. Each redis.call goes to the Host. A
// run has no effect except through the Host, so the caller may discard or repeat it.
//
// A run usually begins on an event loop. It reports its work to the Host, which ends a long run and
// repeats it on a goroutine of its own. Only such a detached run can reach the time limit or be
// killed. The limit of memory is for all runs of the node together.
//
// # Other nodes
//
// Each node has its own cache, in memory. Engine.Load sends a script to the other nodes, and
// Engine.Greet sends all loaded scripts to a node that has connected. A node that lacks a script
// asks the others before it gives up. Scripts and flushes have timestamps, so a node that has missed
// a flush does not bring flushed scripts back.
//
// # Functions
//
// Engine.NewLibrary runs the body of a library once, to learn its functions. Engine.ChangeLibraries puts
// the code and that list into the Store, of which each node has a copy. A Function gives a Script, whose
// run is the body again and then the function. So a run needs no state of an earlier one.
//
// Any goroutine may call the methods of Engine.
package lua
