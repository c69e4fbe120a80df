// Package lineage tells whether a write has taken effect, after the node that ran it has failed.
//
// A write that may be retried has a Name. Each version of a key travels to the replicas with a link, which says
// what the version has replaced, which named writes have made it, and what they have replied. Replicas keep
// recent links in a Log. Nothing of this is on the disk.
//
// Judge follows the links from the present version of the key, back to the time of a name:
//
//	the links                              the write
//	have the name                          has run, and they have its reply
//	reach an older version without it      has not run
//	end earlier                            is unknown
//
// So a lost link costs a timeout, and never gives a wrong answer. A name in a link proves nothing by itself,
// because a later term may have dropped that version.
//
// Package retry gets the present version, and makes sure that the answer stays true.
package lineage
