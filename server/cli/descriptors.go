package cli

import (
	"fmt"
	"os"
	"strconv"
	"syscall"

	"github.com/rs/zerolog"

	"kvstore/config"
)

// reservedDescriptors is the number of file descriptors that remain for the node besides those in
// use at the start. It needs them for new tables, for compactions and for peers, which take four
// each. If the limit is too low for that, clients and node get half of the rest each.
const reservedDescriptors = 256

// maxOpenTables returns how many tables may keep their files open: a quarter of the limit, or 0 if that is unknown.
func maxOpenTables() int {
	limit, _, _ := descriptors()
	return limit / 4
}

// maxClientsFor returns the maximum number of clients for a limit of open files, given the number
// of files already open.
func maxClientsFor(limit, open int) int {
	left := max(limit-open, 2)
	return left - min(reservedDescriptors, left/2)
}

// limitClients lowers server.maxclients to the number of clients that the limit of open files
// allows. It also prevents CONFIG SET from raising it above that. It must run after the node has
// opened its files and before the first client connects. The soft limit equals the hard limit,
// because Go's runtime raises it before main.
func limitClients(live *config.Live, log zerolog.Logger) {
	limit, open, err := descriptors()
	if err != nil {
		log.Warn().Err(err).Msg("cannot read the limit of open files; clients may use up the file descriptors")
		return
	}
	room := maxClientsFor(limit, open)
	if asked := live.Config().Server.Maxclients; asked > room {
		log.Warn().Int("asked", asked).Int("maxclients", room).Int("limit", limit).
			Msg("server.maxclients is lowered because of the limit of open files; raise the limit (ulimit -n) for more clients")
		if _, err := live.Set([][2]string{{"server.maxclients", strconv.Itoa(room)}}); err != nil {
			panic("cli: config rejects the computed server.maxclients: " + err.Error())
		}
	}
	err = live.Prepare([]string{"server.maxclients"}, func(c *config.Config) (func(), error) {
		if c.Server.Maxclients > room {
			return nil, &config.Error{Key: "server.maxclients", Value: strconv.Quote(strconv.Itoa(c.Server.Maxclients)), Origin: "CONFIG SET",
				Problem: fmt.Sprintf("the limit of open files is %d and allows %d clients; raise it (ulimit -n) and restart the node for more", limit, room)}
		}
		return func() {}, nil
	})
	if err != nil {
		panic("cli: the lowered server.maxclients is still too high: " + err.Error())
	}
}

// descriptors returns the limit of open files and the number of open files.
func descriptors() (limit, open int, err error) {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 0, 0, fmt.Errorf("getrlimit: %w", err)
	}
	// A new file gets the lowest free number, and at the start there are hardly any gaps.
	f, err := os.Open(os.DevNull)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	return int(min(l.Cur, 1<<30)), int(f.Fd()), nil
}
