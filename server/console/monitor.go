package console

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"kvstore/storage/plural"
	"kvstore/storage/tick"
)

const (
	sampleEvery = 500 * time.Millisecond
	// unwatchedEvery is the time between samples while nobody watches. It suffices for the events.
	unwatchedEvery = 2 * time.Second
	// watchedFor is how long a node counts as watched after a request. A page asks several times meanwhile.
	watchedFor = 10 * time.Second
	// findingTime is how long an error remains a finding.
	findingTime = time.Minute
	// acuteTime is how long an error remains critical. After it, an outage that has ended is only a warning.
	acuteTime = 5 * time.Second
	// rateTime is the least period over which rates are averaged.
	rateTime = time.Second
	// tickJitter allows for the ticks that are a little early or late, where their times are compared.
	tickJitter = sampleEvery / 4
	// agreeWithin is how long other members may take to find a node that has returned.
	agreeWithin = 6 * time.Second
	// lackingTime is how long a node may lack copies without a finding. Each partition that moves does for a moment.
	lackingTime = 3 * time.Second
	// startTime is how long a new process may be not ready without an event, and without an alarm.
	startTime = 10 * time.Second
	// leadTime is how long a member must lead before an event says so. When two nodes fail together, the last one is
	// named until it has noticed the second failure.
	leadTime = 2 * time.Second
)

// Source is the node that a Monitor watches.
type Source interface {
	// View returns the members as the node sees them. It has a Table only if table is true.
	View(table bool) View
	// Sample measures the node.
	Sample() Sample
	// Keys returns Figures.Keys. It costs more than Sample, so it runs only while somebody watches.
	Keys() *int64
	// Activity returns the node's jobs, its busiest keys and its last slow commands.
	Activity() ([]Work, []HotKey, []SlowCommand)
	// Ask returns Monitor.Report of another member.
	Ask(ctx context.Context, id string) ([]byte, error)
}

// Sample is the state of a node at one time.
type Sample struct {
	Figures                // without the rates and Keys
	Total                  Counters
	Delivered              map[string]uint64 // hints sent since the start, by the ID of their member
	NotReady, ClockSkew    string            // the reason, or ""
	Strained, SlowDisk     bool
	CacheFull, MemoryShort bool
	FullOfProtected        bool     // CacheFull, and some databases are protected
	CacheOverflows         bool     // dead data takes the node far over its limit
	OldBackup              string   // the age of the last backup, if that is beyond backup.max_age
	NoBackup               string   // likewise, for how long the node has waited for its first one
	Expiring               string   // names a certificate whose renewal is overdue, or is ""
	ToPrefer               string   // the best member to prefer as primary; "" if one is preferred
	WaitsToStop            string   // why server.stop_wait lasts, or ""
	LostRanges             int      // that wait for a repair
	LevelsOverMemory       float64  // see storage.Metrics
	FailingJobs            []string // each with its error

	RingPartitions int
}

// Counters count from the start of a node. CONFIG RESETSTAT clears Errors, Failures, Hits, Misses and SurplusClients.
type Counters struct {
	Errors                 map[string]uint64 // by their codes
	Failures, Hits, Misses uint64            // see Figures

	Others uint64 // see Figures

	Reads, SiblingReads, Writes, NoQuorum, Timeouts, Overloaded, Damage, HintsDropped uint64
	Transactions, SpreadScripts                                                       uint64   // all, and the scripts with keys of other primaries
	Waited                                                                            []Waited // always in the same order
	SurplusClients                                                                    uint64   // connections that were refused at server.maxclients
	Elections                                                                         uint64   // that the node has won
	DiskDelays                                                                        uint64   // writes that have waited for flushes or compactions
	Latency                                                                           []int64  // see Figures.Latency
}

// Waited is how long clients have waited for one thing.
type Waited struct {
	For   string
	Total time.Duration
}

// reading is the counters at one time.
type reading struct {
	Counters
	at time.Time
}

// Monitor watches a node, and asks the other members while somebody wants an Overview.
type Monitor struct {
	source Source
	peers  *peers
	stop   context.CancelFunc
	work   sync.WaitGroup
	began  time.Time

	sampling  sync.Mutex // held during a sample; guards the next two fields
	sampledAt time.Time
	watchedAt time.Time // the last request for the vitals

	mu        sync.Mutex // guards the fields below
	view      View
	aliveFrom map[string]time.Time // by ID; only members that are alive
	history   []reading            // oldest first
	rates     rates
	lead      lead
	wholeAt   time.Time // when the node last lacked no copy
	lacking   int       // Figures.Lacking, or 0 until lackingTime has passed
	findings  findings
	recorded  findings // those of which own tells
	seen, own journal  // events of the view, and of this node
	repaired  burst
	delivered map[string]burst
}

// Start returns a running Monitor.
func Start(source Source) *Monitor {
	ctx, stop := context.WithCancel(context.Background())
	m := &Monitor{source: source, stop: stop, began: time.Now(), peers: newPeers(ctx, source.Ask), seen: journal{limit: maxEvents}, own: journal{limit: maxOwnEvents}}
	m.view = source.View(false)
	m.history, m.wholeAt = []reading{{at: m.began}}, m.began
	m.rates.errors = map[string]float64{}
	m.own.add(Info, guideReturn, "%s started", m.view.Self)
	m.work.Go(func() {
		for every := tick.New(sampleEvery); ; {
			select {
			case <-every.C:
				m.sampleIfDue(false)
			case <-ctx.Done():
				return
			}
		}
	})
	return m
}

// Stop ends the goroutines of the monitor.
func (m *Monitor) Stop() {
	m.stop()
	m.work.Wait()
	m.peers.wait()
}

// sampleIfDue follows each tick, and precedes each request. So the first request finds no older sample than the later ones.
func (m *Monitor) sampleIfDue(isRequest bool) {
	m.sampling.Lock()
	defer m.sampling.Unlock()
	now := time.Now()
	wasWatched, age := now.Sub(m.watchedAt) < watchedFor, now.Sub(m.sampledAt)
	isDue := wasWatched || age >= unwatchedEvery-tickJitter
	if isRequest {
		m.watchedAt, isDue = now, !wasWatched && age >= sampleEvery
	}
	if isDue {
		m.sampledAt = now
		m.look(false)
		m.sample()
	}
}

// readingBefore returns the index of the last reading that is at least so old, or else 0. The caller holds mu.
func (m *Monitor) readingBefore(now time.Time, age time.Duration) int {
	isYounger := func(i int) bool { return now.Sub(m.history[i].at) < age-tickJitter }
	return max(sort.Search(len(m.history), isYounger)-1, 0)
}

// look returns the current view, and records its changes.
func (m *Monitor) look(table bool) View {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.source.View(table)
	m.seen.compareViews(&m.view, &v)
	v.Leader = v.findLeader()
	m.lead.follow(&v, &m.seen)
	aliveFrom := make(map[string]time.Time, len(v.Members))
	for _, member := range v.Members {
		if member.State != alive {
			continue
		}
		from, was := m.aliveFrom[member.ID]
		if !was {
			from = time.Now()
		}
		aliveFrom[member.ID] = from
	}
	m.view, m.aliveFrom = v, aliveFrom
	v.Members = slices.Clone(v.Members)
	return v
}

// sample measures the node, and records its changes.
func (m *Monitor) sample() {
	s, now := m.source.Sample(), time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	name, recent := m.view.Self, m.history[m.readingBefore(now, rateTime)]
	m.rates = ratesBetween(&recent.Counters, &s.Total, max(now.Sub(recent.at), sampleEvery))
	if s.Lacking == 0 {
		m.wholeAt = now
	} else if now.Sub(m.wholeAt) < lackingTime {
		s.Lacking = 0
	}
	m.history = m.history[m.readingBefore(now, findingTime):]
	found := nodeFindings(name, &s, m.history[0].Counters)
	acute := nodeFindings(name, &s, m.history[m.readingBefore(now, acuteTime)].Counters)
	found.lower(Warning, func(c Condition) bool { return !acute.has(c) })
	m.findings, m.lacking = found, s.Lacking
	if now.Sub(m.began) < startTime {
		found = slices.DeleteFunc(slices.Clone(found), func(f Finding) bool { return f.Condition == notReady })
		m.findings.lower(Info, func(c Condition) bool { return c == notReady })
	}
	m.own.compareFindings(name, m.recorded, found)
	m.recorded = found
	m.history = append(m.history, reading{s.Total, now})

	if n := m.repaired.ended(s.Repaired); n > 0 {
		m.own.add(Good, GuideRepair, "%s compared replicas and repaired %s", name, plural.Of(n, "key"))
	}
	delivered := make(map[string]burst, len(m.view.Members))
	for _, member := range m.view.Members {
		b := m.delivered[member.ID]
		if n := b.ended(s.Delivered[member.ID]); n > 0 {
			m.own.add(Good, guideReturn, "%s delivered %s to %s", name, plural.Of(n, "missed write"), member.Name)
		}
		delivered[member.ID] = b
	}
	m.delivered = delivered
}

func (m *Monitor) vitals() *Vitals {
	m.sampleIfDue(true)
	v := &Vitals{Figures: m.source.Sample().Figures}
	v.Keys = m.source.Keys()
	v.Work, v.Hot, v.Slow = m.source.Activity()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rates.fill(&v.Figures)
	v.Findings, v.Lacking, v.Events = m.findings, m.lacking, slices.Clone(m.own.events)
	for _, member := range m.view.Members {
		if member.State == dead {
			v.Dead = append(v.Dead, member.ID)
		}
	}
	return v
}

// Report returns the encoded Vitals of this node.
func (m *Monitor) Report() ([]byte, error) { return json.Marshal(m.vitals()) }

// Overview describes the cluster. It omits the Table if the ring still has the epoch known.
func (m *Monitor) Overview(ctx context.Context, known uint64) Overview {
	answers := m.peers.collect(ctx, m.look(false).Members)
	o := Overview{View: m.look(false), Now: time.Now()}
	if o.Epoch != known {
		o.View = m.look(true)
	}
	own := m.vitals()
	o.add(own)
	found := findings(slices.Clone(own.Findings))

	m.mu.Lock()
	defer m.mu.Unlock()
	settled := map[string]string{} // names of the members that all others should have found, by ID
	for _, member := range o.Members {
		if from, ok := m.aliveFrom[member.ID]; ok && time.Since(from) > agreeWithin {
			settled[member.ID] = member.Name
		}
	}
	for i := range o.Members {
		member := &o.Members[i]
		a, isSettled := answers[member.ID], settled[member.ID] != ""
		switch {
		case member.Self:
			member.Figures = &own.Figures
		case a.vitals == nil:
			found.addIf(isSettled, nodeSilent, "%s does not report its figures", member.Name)
		default:
			member.Figures = &a.vitals.Figures
			o.add(a.vitals)
			found = append(found, a.vitals.Findings...)
			mode := a.vitals.Mode
			found.addIf(mode != own.Mode, modesDiffer, "replication.mode is %s at %s, but %s at %s", mode, member.Name, own.Mode, o.Self)
			for _, key := range slices.Sorted(maps.Keys(own.Settings)) {
				value, known := a.vitals.Settings[key]
				found.addIf(known && value != own.Settings[key], settingsVary, "%s is %q at %s, but %q at %s", key, value, member.Name, own.Settings[key], o.Self)
			}
			for _, id := range a.vitals.Dead {
				found.addIf(isSettled && settled[id] != "", linkCut, "%s is dead for %s, but alive for %s", settled[id], member.Name, o.Self)
			}
		}
	}
	o.Events = append(o.Events, m.seen.events...)
	o.Problems = append(found, memberFindings(&o.View)...).problems()
	o.Outlook = o.outlook()
	o.addComparison()
	o.rank()
	return o
}
