// Package owner answers two questions for each partition: may this node write it, and does the local copy
// have everything? The first is the lead, the second the Trust.
//
// An operation asks Admit, which says what has to happen first, and gives it a Grant. Check says later
// whether the grant still stands. Everything that changes an answer is an Event, and passes Step. Step does
// no I/O, reads no clock and never waits: it returns Actions, which packages coordinator and lead carry out.
//
// All methods of Table may be called concurrently. Those that every request calls take no lock.
//
// # The lead
//
// Nodes may disagree for a moment about the soft primary. Two INCR at two replicas could then tell their
// clients the same number. So a replica runs such operations only while it has the partition's lead:
//
//	B  gets an INCR and does not have the lead: the write waits
//	B→A, B→C  give up the lead
//	A  had it: it admits no further operations, and answers with what those under way have stored
//	B  merges that, has the lead, reads a quorum, and runs the INCR
//
// This is the mutual exclusion of Ricart and Agrawala (1981), but no answer waits. A node answers Later
// while it comes first itself, or while operations hold grants. The other node then asks again. A node
// that cannot be reached is not asked, so both sides of a network partition may have the lead.
//
// All nodes agree on outliers (package health), which lead nothing and may answer late. So its successors ask for
// its leads at once, and it is not asked for a lead that a healthy node has. It gets one that it asks for twice, because
// a write that has reached it may need that.
//
// A lead that ends admits nothing new, but the operations that hold a grant finish. A transaction could not
// run again once another of its nodes has committed. A grant is lost only if its operation outlasts
// Patience, or if the process has paused for so long that it may have been found lost.
// While the next holder waits, the old lead still gets a term.
//
// Where each data centre has its own primaries, its replicas of a partition also have a lead among themselves, for
// operations at local levels (local.go). Strict keys never use it.
//
// Where all writes are strict, package election decides instead, and a lead ends only by Deposed, Ring and Stop (elected.go).
//
// # Events
//
// The table shows the effect of each event on a synced partition whose lead this node has. A trust only
// falls, except by the events in the second table.
//
//	event     what has happened                             lead   trust
//	Ring      the partition has other replicas              stays  unsettled
//	Ring      this node is no replica any more              ends   unsettled
//	Ring      this node takes the place of a replica        stays  lacking
//	Ring      the partitions are doubled                    ends   unsettled
//	PeerLost  a replica cannot be reached                   ends   unsettled
//	PeerLost  an outlier cannot be reached                  stays  inherited
//	PeerBack  a replica can be reached again                ends   unsettled
//	Outlier   another replica is to lead nothing            stays  synced
//	Outlier   this node is to lead nothing                  ends   synced
//	Well      it is no outlier any more                     stays  synced
//	Avoided   other nodes write in place of a replica       stays  unsettled
//	Prompt    a replica answers promptly                    stays  synced
//	Beat      this process runs                             stays  synced
//	Beat      it runs again after a pause beyond its lease  lost   unsettled
//	Stale     another node has written, or may write        stays  unsettled
//	StandIn   this node writes, and is not the first        stays  unsettled
//	StandIn   it does so as the elected leader              stays  synced
//	Bypass    an object has not passed the first replica    stays  settled
//	Emptied   the copy has lost records                     stays  lacking
//	Wanted    an operation waits for the lead               stays  synced
//	Timer     requests for leads are due                    stays  synced
//	Asked     another node asks for the lead                ends   synced
//	Asked     it asks again after Patience                  lost   synced
//	Stop      this node is about to stop                    ends   synced
//	Deposed   this node is no leader any more               ends   synced
//
// These events bring the lead, or raise the trust:
//
//	event     what has happened                             lead   trust
//	Answered  all have given up the lead, none has used it  comes  synced
//	Answered  one of them has used it                       comes  inherited
//	Elected   this node succeeds another leader             comes  inherited
//	Filled    the copy has its lost records again           stays  unsettled
//	CaughtUp  it has all that the replaced copy had         stays  unsettled
//	Compared  all replicas were compared, and none changed  stays  settled
//	Equal     this node has led that comparison             stays  synced
package owner
