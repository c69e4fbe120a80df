package command

import "strings"

// foreignNames are the commands and categories of Redis 8 and Valkey 9.1 that redisCommands lacks. A rule may name
// them, and has no effect then. The commands of modules are listed one by one, so that a misspelt name stays an error.
func foreignNames() []string {
	names := strings.Fields(`
		@array @search @timeseries @cuckoo @cms @topk @tdigest
		client|capa client|import-source clusterscan script|show
		commandlog|get commandlog|help commandlog|len commandlog|reset
		cluster|flushslot cluster|migrateslots cluster|getslotmigrations cluster|cancelslotmigrations`)
	for prefix, commands := range map[string]string{
		"cf.":      "add addnx compact count debug del exists info insert insertnx loadchunk mexists reserve scandump",
		"cms.":     "incrby info initbydim initbyprob merge query",
		"topk.":    "add count incrby info list query reserve",
		"tdigest.": "add byrank byrevrank cdf create info max merge min quantile rank reset revrank trimmed_mean",
		"ts.": `add alter create createrule decrby del deleterule get incrby info madd mget mrange mrevrange queryindex
			range revrange`,
		"ft.": `_list add aggregate aliasadd aliasdel aliasupdate alter config create cursor del dictadd dictdel dictdump
			drop dropindex explain explaincli get hybrid info mget profile search spellcheck sugadd sugdel sugget suglen
			synadd syndump synupdate tagvals _aliasaddifnx _aliasdelifx _alterifnx _createifnx _dropifx _dropindexifx
			config|get config|help config|set cursor|del cursor|gc cursor|profile cursor|read`,
	} {
		for name := range strings.FieldsSeq(commands) {
			names = append(names, prefix+name)
		}
	}
	return names
}
