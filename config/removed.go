package config

// removedSettings has the settings of 0.9.0 that are gone, each with the step to take.
func removedSettings() map[string]string {
	return map[string]string{
		"replication.strict_only": "the profile decides that now; remove this setting: " +
			"for true, the cluster needs the profile redis; for false with that profile, sloppy writes go to database 252",
		"replication.refuse_large_transactions": "a strict transaction is all or nothing at every size now; remove this setting",
		"cache.evict_strict": "the profile decides that now; remove this setting: " +
			"for true, the cluster needs the profile redis; for false with that profile, protect keys by replication.strict_prefixes or cache.evict_databases",
	}
}
