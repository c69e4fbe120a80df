package command

import (
	"cmp"
	"strings"
)

// infoConstants has, by section, the fields of Redis about things that a node never does: it does not fork, write
// snapshots, feed replicas of Redis, defragment, rehash, close a client for its input, or use threads for
// I/O alone. Each has the value of a Redis that has never done so, which is 0 unless it is given.
var infoConstants = map[string]string{
	"server": `io_threads_active`,
	"memory": `mem_replication_backlog mem_total_replication_buffers mem_clients_slaves active_defrag_running
		lazyfree_pending_objects lazyfreed_objects mem_overhead_db_hashtable_rehashing`,
	"persistence": `current_cow_peak current_cow_size current_cow_size_age current_fork_perc:0.00
		current_save_keys_processed current_save_keys_total
		rdb_last_cow_size rdb_last_load_keys_expired rdb_last_load_keys_loaded aof_last_cow_size
		module_fork_in_progress module_fork_last_cow_size`,
	"stats": `total_net_repl_input_bytes total_net_repl_output_bytes instantaneous_input_repl_kbps:0.00
		instantaneous_output_repl_kbps:0.00 sync_full sync_partial_ok sync_partial_err latest_fork_usec total_forks
		migrate_cached_sockets slave_expires_tracked_keys active_defrag_hits active_defrag_misses active_defrag_key_hits
		active_defrag_key_misses total_active_defrag_time current_active_defrag_time unexpected_error_replies
		io_threaded_reads_processed io_threaded_writes_processed client_query_buffer_limit_disconnections`,
	"replication": `repl_backlog_size repl_backlog_first_byte_offset repl_backlog_histlen`,
}

// constants writes the infoConstants of a section.
func (w *infoWriter) constants(section string) {
	for field := range strings.FieldsSeq(infoConstants[section]) {
		name, value, _ := strings.Cut(field, ":")
		w.line(name, cmp.Or(value, "0"))
	}
}
