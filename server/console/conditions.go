package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"kvstore/storage/plural"
)

// Severity says how urgent a condition or an event is.
type Severity string

// The severities. Only events are Good.
const (
	Critical Severity = "critical" // clients get errors, or will soon
	Warning  Severity = "warning"
	Info     Severity = "info"
	Good     Severity = "good"
)

// byUrgency orders severities, the most urgent first.
func byUrgency(a, b Severity) int {
	order := []Severity{Critical, Warning, Info, Good}
	return cmp.Compare(slices.Index(order, a), slices.Index(order, b))
}

// Condition is a kind of problem.
type Condition struct {
	Name     string   `json:"name"` // its alert is "Kvstore" + Name
	Severity Severity `json:"severity"`
	Title    string   `json:"title"`
	Guide    string   `json:"guide"` // a name for docs.Guide, and a heading
}

var (
	allDown       = Condition{"AllDown", Critical, "All nodes are down", "failures.md#all-nodes-are-down"} // only Prometheus can see it
	majorityLost  = Condition{"MajorityLost", Critical, "Half of the nodes or more are unreachable", "failures.md#too-few-replicas-answer"}
	notReady      = Condition{"NotReady", Critical, "A node is not ready", "failures.md#a-node-is-not-ready"}
	noQuorum      = Condition{"NoQuorum", Critical, "Requests find too few replicas", "failures.md#too-few-replicas-answer"}
	clockWrong    = Condition{"ClockWrong", Critical, "A clock is wrong", "failures.md#a-clock-is-wrong"}
	cacheFull     = Condition{"CacheFull", Critical, "A cache is full", "failures.md#a-cache-is-full"}
	maxClients    = Condition{"MaxClients", Critical, "A node refuses new clients", "failures.md#a-node-refuses-new-clients"}
	nodeDead      = Condition{"NodeDead", Warning, "A node is dead", "failures.md#a-node-is-killed"}
	notRemoved    = Condition{"NotRemoved", Warning, "A dead node is not removed", "failures.md#a-dead-node-is-not-removed"}
	noSpareNode   = Condition{"NoSpareNode", Warning, "No further node may stop", "failures.md#no-further-node-may-stop"}
	fewReplicas   = Condition{"FewReplicas", Warning, "Partitions lack replicas", "failures.md#partitions-lack-replicas"}
	nodeIll       = Condition{"NodeIll", Warning, "A node is degraded", "failures.md#a-node-or-its-network-is-slow"}
	nodeSuspect   = Condition{"NodeSuspect", Warning, "A node is suspect", "failures.md#a-node-hangs"}
	nodeSilent    = Condition{"NodeSilent", Warning, "A node does not answer", "failures.md#a-node-cannot-be-reached"}
	linkCut       = Condition{"LinkCut", Warning, "Nodes disagree about which nodes are alive", "failures.md#a-link-is-cut-one-way"}
	dcBehind      = Condition{"DatacenterBehind", Warning, "A data centre is behind", "failures.md#a-data-centre-is-behind"}
	timeouts      = Condition{"Timeouts", Warning, "Requests time out", "failures.md#a-node-or-its-network-is-slow"}
	overloaded    = Condition{"Overloaded", Warning, "A node is overloaded", "failures.md#overload"}
	memoryShort   = Condition{"MemoryShort", Warning, "A node is short of memory", "failures.md#the-memory-budget-is-used-up"}
	keysOnDisk    = Condition{"KeysOutgrowMemory", Warning, "The keys outgrow the memory", "failures.md#the-keys-outgrow-the-memory"}
	strained      = Condition{"Strained", Warning, "A node lacks processor time", "failures.md#a-node-or-its-network-is-slow"}
	diskLow       = Condition{"DiskLow", Warning, "A disk is short of space", "failures.md#a-disk-is-full"}
	cacheBacklog  = Condition{"CacheBacklog", Warning, "Dead data exceeds the limit of a cache", "failures.md#dead-data-exceeds-the-limit-of-a-cache"}
	diskSlow      = Condition{"DiskSlow", Warning, "A disk is slow", "failures.md#a-disk-is-slow"}
	damage        = Condition{"Damage", Warning, "Data is damaged", "failures.md#a-bit-flips"}
	jobFailing    = Condition{"JobFailing", Warning, "A background job keeps failing", "failures.md#a-background-job-keeps-failing"}
	manyElections = Condition{"ManyElections", Warning, "Leaders change often", "failures.md#leaders-change-often"}
	hintsDropped  = Condition{"HintsDropped", Warning, "Hints are dropped", "failures.md#hints-pile-up"}
	modesDiffer   = Condition{"ModesDiffer", Warning, "Nodes have different modes", "failures.md#nodes-have-different-modes"}
	settingsVary  = Condition{"SettingsDiffer", Warning, "Nodes have different settings", "failures.md#nodes-have-different-settings"}
	fewPartitions = Condition{"FewPartitions", Warning, "A node has few partitions", "failures.md#a-node-has-few-partitions"}
	rackCrowded   = Condition{"RackHoldsQuorum", Warning, "One rack holds a quorum", "failures.md#one-rack-holds-a-quorum"}
	backupOld     = Condition{"BackupOld", Warning, "The last backup is old", "failures.md#the-last-backup-is-old"}
	expiring      = Condition{"CertificateExpires", Warning, "A certificate expires", "failures.md#a-certificate-expires"}
	hintsWaiting  = Condition{"HintsWaiting", Info, "A node has missed writes", "failures.md#hints-pile-up"}
	clientsWait   = Condition{"ClientsWait", Info, "Clients wait for their turn", "failures.md#overload"}
	scriptsWait   = Condition{"ScriptsWait", Info, "Scripts wait for other nodes", "failures.md#scripts-wait-for-other-nodes"}
)

// Conditions returns all conditions, the most severe first.
func Conditions() []Condition {
	return []Condition{allDown, majorityLost, notReady, noQuorum, clockWrong, cacheFull, maxClients, nodeDead, notRemoved, noSpareNode, fewReplicas, nodeIll, nodeSuspect, nodeSilent, linkCut,
		dcBehind, timeouts, overloaded, memoryShort, keysOnDisk, strained, diskLow, cacheBacklog, diskSlow, damage, jobFailing, manyElections, hintsDropped, modesDiffer, settingsVary, fewPartitions, rackCrowded, backupOld, expiring,
		hintsWaiting, clientsWait, scriptsWait}
}

// Finding is one case of a condition. It may have a lower severity than its condition.
type Finding struct {
	Condition
	Text string `json:"text"`
}

// Problem is a condition with its current cases.
type Problem struct {
	Condition
	Cases []string `json:"cases"`
}

// findings collects the conditions that hold.
type findings []Finding

func (f *findings) addIf(holds bool, c Condition, format string, args ...any) {
	if holds {
		*f = append(*f, Finding{c, fmt.Sprintf(format, args...)})
	}
}

func (f findings) has(c Condition) bool {
	return slices.ContainsFunc(f, func(x Finding) bool { return x.Name == c.Name })
}

// lower gives a lower severity to the critical findings that isMild selects.
func (f findings) lower(to Severity, isMild func(Condition) bool) {
	for i := range f {
		if f[i].Severity == Critical && isMild(f[i].Condition) {
			f[i].Severity = to
		}
	}
}

// maxCases limits the cases of a problem, so that the loss of a data centre fits on a screen.
const maxCases = 5

// problems groups the findings by condition. A problem has the severity of its most urgent finding.
func (f findings) problems() []Problem {
	list := []Problem{}
	for _, c := range Conditions() {
		var cases []string
		var severities []Severity
		for _, x := range f {
			if x.Name == c.Name {
				cases, severities = append(cases, x.Text), append(severities, x.Severity)
			}
		}
		slices.Sort(cases)
		if more := len(cases) - maxCases; more > 1 {
			cases = append(cases[:maxCases], fmt.Sprintf("and %d more", more))
		}
		if len(cases) > 0 {
			c.Severity = slices.MinFunc(severities, byUrgency)
			list = append(list, Problem{c, cases})
		}
	}
	slices.SortStableFunc(list, func(a, b Problem) int { return byUrgency(a.Severity, b.Severity) })
	return list
}

// nodeFindings returns the problems of one node. before has its counters of a minute ago.
func nodeFindings(name string, s *Sample, before Counters) (f findings) {
	f.addIf(s.NotReady != "", notReady, "%s is not ready: %s", name, s.NotReady)
	f.addIf(s.ClockSkew != "", clockWrong, "%s: %s", name, s.ClockSkew)
	f.addIf(s.FullOfProtected, cacheFull, "%s is at cache.max_size, and cache.evict_databases protects the keys that are left, so writes that add data get OOM", name)
	f.addIf(s.CacheFull && !s.FullOfProtected, cacheFull, "%s is at cache.max_size, so writes that add data get OOM", name)
	f.addIf(s.Lacking > 0, noSpareNode, "%s does not count towards the quorum of %s", name, plural.Of(s.Lacking, "partition"))
	f.addIf(s.WaitsToStop != "", noSpareNode, "%s waits to stop, because %s", name, s.WaitsToStop)
	f.addIf(s.MemoryShort, memoryShort, "%s has used up server.memory_budget, so large requests wait or fail", name)
	f.addIf(s.LevelsOverMemory > 1, keysOnDisk, "the keys and short values of %s take %.1f times its memory, so overwrites read from the disk", name, s.LevelsOverMemory)
	f.addIf(s.Strained, strained, "%s runs late, so its requests are slow", name)
	f.addIf(s.SlowDisk, diskSlow, "%s waits for its disk, so its requests are slow", name)
	f.addIf(s.DiskFree < s.DiskStored, diskLow, "%s has less free space than data", name)
	f.addIf(s.CacheOverflows, cacheBacklog, "%s cannot remove its deleted and expired keys yet; they exceed cache.max_size, and only its disk bounds them", name)
	f.addIf(s.OldBackup != "", backupOld, "the last good backup of %s is %s old", name, s.OldBackup)
	f.addIf(s.NoBackup != "", backupOld, "no backup of %s has succeeded in %s", name, s.NoBackup)
	f.addIf(s.Expiring != "", expiring, "at %s, %s", name, s.Expiring)
	f.addIf(s.LostRanges > 0, damage, "%s has lost records in %s of keys", name, plural.Of(s.LostRanges, "range"))
	for _, job := range s.FailingJobs {
		f.addIf(true, jobFailing, "at %s, %s", name, job)
	}
	rose := func(now, then uint64, c Condition, format, thing string) {
		f.addIf(now > then, c, format+" in the last minute", name, plural.Of(now-then, thing))
	}
	rose(s.Total.NoQuorum, before.NoQuorum, noQuorum, "%s answered %s with NOQUORUM", "request")
	rose(s.Total.Timeouts, before.Timeouts, timeouts, "%s answered %s with TIMEOUT", "request")
	rose(s.Total.Overloaded, before.Overloaded, overloaded, "%s answered %s with OVERLOADED", "request")
	rose(s.Total.SurplusClients, before.SurplusClients, maxClients, "%s refused %s at server.maxclients", "connection")
	rose(s.Total.Damage, before.Damage, damage, "%s found %s", "damaged file")
	rose(s.Total.HintsDropped, before.HintsDropped, hintsDropped, "%s dropped %s", "hint")
	for i, w := range s.Total.Waited {
		waited, cause := w.Total, ""
		if i < len(before.Waited) {
			waited -= before.Waited[i].Total
		}
		if w.For == "writes" && s.Total.DiskDelays > before.DiskDelays {
			cause = "; its disk is behind"
		}
		f.addIf(waited >= muchWaiting, clientsWait, "clients of %s waited for %s, %.0f s in all in the last minute%s", name, w.For, waited.Seconds(), cause)
	}
	elections := s.Total.Elections - before.Elections
	f.addIf(elections > usualElections*uint64(s.RingPartitions), manyElections, "%s has won %d elections in the last minute", name, elections)
	all, spread := s.Total.Transactions-before.Transactions, s.Total.SpreadScripts-before.SpreadScripts
	f.addIf(s.ToPrefer != "" && spread >= manyScripts && 2*spread > all, scriptsWait,
		"%s ran %d scripts with keys of other primaries in the last minute; they are faster after: kvstore cluster prefer %s", name, spread, s.ToPrefer)
	return f
}

// usualElections is more for each partition than restarts and changes of the ring take.
const usualElections = 6

// muchWaiting is the sum of the waits in a minute from which a node counts as busy. A short burst has less.
const muchWaiting = 30 * time.Second

// muchLag is the lag from which a data centre counts as behind. Lost packets and bursts cause less.
const muchLag = 10 * time.Second

// manyScripts is the number of scripts in a minute from which their speed is worth advice.
const manyScripts = 600

// memberFindings returns the problems that follow from the states of the members.
func memberFindings(v *View) (f findings) {
	lost, all, isWhole := 0, 0, true
	for _, m := range v.Members {
		if m.Role == "removed" {
			continue
		}
		if m.Role != "joining" {
			if all++; m.State == dead {
				lost++
			}
		}
		isWhole = isWhole && m.State == alive
		f.addIf(m.State == dead, nodeDead, "%s is dead", m.Name)
		f.addIf(m.Illness != "", nodeIll, "%s %s", m.Name, m.Illness)
		f.addIf(m.State == suspect && m.Illness == "", nodeSuspect, "%s is suspect", m.Name)
		f.addIf(m.Owed > 0, hintsWaiting, "other nodes store %s for %s", plural.Of(m.Owed, "hint"), m.Name)
	}
	for _, dc := range v.DataCentres {
		if dc.Lag == nil {
			f.addIf(dc.WaitsFor != "", dcBehind, "it is not known yet which writes of %s have reached %s", dc.WaitsFor, dc.Name)
		} else {
			f.addIf(*dc.Lag >= muchLag.Seconds(), dcBehind, "%s may lack the writes of the last %.0f s, such as those of %s", dc.Name, math.Ceil(*dc.Lag), dc.WaitsFor)
		}
	}
	if q := v.Quorums; !isWhole { // an operator who runs too few nodes to spare one has accepted that
		f.addIf(q.HangsOnOne, noSpareNode, "one more failure would stop the cluster")
		f.addIf(q.Tight > 0 && !q.HangsOnOne, noSpareNode, "%s can lose no further node", plural.Of(q.Tight, "partition"))
	}
	f.addIf(v.FewPartitions != "", fewPartitions, "%s", v.FewPartitions)
	f.addIf(v.FewReplicas != "", fewReplicas, "%s", v.FewReplicas)
	f.addIf(v.CrowdedRack != "", rackCrowded, "%s", v.CrowdedRack)
	f.addIf(v.Overdue > 0, notRemoved, "cluster.remove_after has passed for %s", plural.Of(v.Overdue, "node"))
	f.addIf(lost > 0 && 2*lost >= all, majorityLost, "%s cannot reach %d of %d nodes: they are down, or the cluster is split", v.Self, lost, all)
	return f
}
