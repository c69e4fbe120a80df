// Package config defines all settings of a node.
//
// Each setting is a [Field] in the table of fields.go: its key ("section.key"), type, default,
// allowed values and documentation, and whether it can be changed at run time. Everything else
// derives from the table: the keys of the file, the flags, the environment variables, CONFIG GET
// and CONFIG SET, kvstore.toml.example and docs/reference/configuration.md.
//
// # The life of a setting
//
// A [Setting] is text with an origin. [ReadFile] reads settings from TOML, [FromEnv] from variables
// named KVSTORE_SECTION_KEY, and [FromArgs] from flags named --section.key. [Load] applies them
// over the defaults: a variable overrides the file, and a flag overrides a variable. A few defaults
// depend on the profile, which the ring stores (profile.go). Load gives them the values for a new cluster, and
// [Config.Under] and [Live.Adopt] those for an existing one. Load validates
// each setting against its field, and then the settings against each other. The result is a
// [Config], or [Errors] with all errors. Each error is one line with the key, the value, its origin
// and the allowed values:
//
//	server.maxclients = "many" (kvstore.toml:4): not a whole number; allowed: 1 to 1000000
//
// A running node keeps its Config in a [Live]. CONFIG GET reads it, and CONFIG SET changes it.
// Other packages subscribe to changes of a setting. Code that reads files named by settings can
// reject a change, and reads the files again on Reload; see [Live.Prepare].
//
// # Directives of Redis
//
// [ReadRedis] and [RedisFlags] read a redis.conf and the flags of redis-server. [FromRedis] turns them
// into settings by the tables of redis_table.go. A directive is translated, ignored or refused, and one
// that restricts access is never ignored.
//
// # Units
//
// A size ([ByteSize]) is a whole number with the unit B, KiB, MiB, GiB or TiB (powers of 1024) or
// KB, MB, GB or TB (powers of 1000). Without a unit it is in bytes. A duration has Go's format:
// 500ms, 1s, 1h30m; zero may be written 0. A list is an array in TOML, and comma-separated
// everywhere else. Users are separated by line breaks, because their rules may contain commas.
//
// # Secrets
//
// The value of a secret field never appears in an error, a log line or the output of `kvstore
// config check`. CONFIG GET shows server.requirepass, as Redis does, and no other secret.
//
// # Concurrency
//
// Any goroutine may read a Config while none modifies it. Any number of goroutines may use a Live.
package config
