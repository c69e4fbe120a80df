// Package profile names the profiles of a cluster. The ring stores one, and package config derives defaults from it.
//
// A configuration can name three profiles, and a new cluster stores one of them. A cluster that gets the profile redis
// later keeps what its clients have seen of it, so the ring also stores how it got there:
//
//	None    -> Dynamo or UpgradedRedis            after an upgrade from 0.9.0
//	Dynamo  -> MovingToRedis -> MovedToRedis      by kvstore cluster profile redis
package profile

// Profile is a profile as the ring stores it. The numbers are part of the ring's format.
type Profile uint8

// The profiles.
const (
	// None is the profile of a ring of 0.9.0, and of a configuration that names none.
	None Profile = iota
	Dynamo
	Redis
	RedisCluster
	// UpgradedRedis is Redis with the scope of 0.9.0.
	UpgradedRedis
	// MovingToRedis is Dynamo whose writes outside the sloppy database need a majority of the replicas themselves.
	MovingToRedis
	// MovedToRedis is Redis with the appearance, the scope, the partitions and the primaries of Dynamo.
	MovedToRedis
)

// Named returns the profiles that a configuration can name. The first one is that of a new cluster by default.
func Named() []Profile { return []Profile{Redis, RedisCluster, Dynamo} }

// IsValid reports whether p is one of the constants.
func (p Profile) IsValid() bool { return p <= MovedToRedis }

// String returns the value of cluster.profile, or "" for None.
func (p Profile) String() string {
	switch p {
	case None:
		return ""
	case Dynamo, MovingToRedis:
		return "dynamo"
	case RedisCluster:
		return "redis-cluster"
	}
	return "redis"
}

// IsStrict reports whether every write outside the sloppy database is strict.
func (p Profile) IsStrict() bool { return p.HasSloppyDatabase() && p != MovingToRedis }

// HasSloppyDatabase reports whether database 252 has other rules than the rest.
func (p Profile) HasSloppyDatabase() bool { return p != None && p != Dynamo }

// Admits reports whether a node whose configuration names a profile may be a member. Operators edit their files at some
// time during a move, so both names fit then.
func (p Profile) Admits(named Profile) bool {
	switch {
	case named == None:
		return true
	case p == None, p == MovingToRedis:
		return named != RedisCluster
	}
	return named.String() == p.String()
}
