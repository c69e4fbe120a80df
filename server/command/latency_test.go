package command

import (
	"errors"
	"testing"
	"time"
)

func TestLatencyHistogram(t *testing.T) {
	c := newFakeClient(t)
	stats := func(name string) *CommandStats { return &c.env.Stats.Commands[c.env.Table.find([]byte(name)).index] }
	stats("get").Calls.Add(30)
	for _, micros := range []time.Duration{1, 3, 4} {
		stats("get").Time(micros*time.Microsecond, 16)
	}
	stats("config|get").Calls.Add(1)
	stats("config|get").Time(time.Hour, 1)
	c.script(`
		LATENCY HISTOGRAM get GET set nosuch => *2 $3 get *4 $5 calls :30 $14 histogram_usec *4 :1 :10 :4 :30
		LATENCY HISTOGRAM config             => *2 $10 config|get *4 $5 calls :1 $14 histogram_usec *2 :33554432 :1`)
	c.env.Stats.Reset()
	stats("get").Calls.Add(1)
	c.script("LATENCY HISTOGRAM => *2 $3 get *4 $5 calls :1 $14 histogram_usec *0")
}

func TestCommandsAboutTheDisk(t *testing.T) {
	f := newFamily(t, 3)
	f.env.Erasure = new(fakeErasure)
	f.env.SyncLog = func() error { return errors.New("the disk has failed") }
	f.script(`
		BGREWRITEAOF   => -ERR the disk has failed
		CONFIG REWRITE => -ERR The server is running without a config file
		WAITAOF 0 1 0  => *2 :0 :0
		WAITAOF 1 0 0  => -ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.
		WAITAOF 2 0 0  => -ERR value is out of range, value must between 0 and 1
		WAITAOF 0 -1 0 => -ERR value is out of range, must be positive
		WAITAOF 0 0 -1 => -ERR timeout is negative`)
	f.env.SyncLog = func() error { return nil }
	f.config.values["storage.fsync"], f.env.Info.ConfigFile = "always", "/etc/kvstore.toml"
	f.script(`
		BGREWRITEAOF   => +Background append only file rewriting started
		CONFIG REWRITE => -ERR Rewriting config file: kvstore never writes it; put the changed settings into /etc/kvstore.toml
		WAITAOF 1 2 0  => *2 :1 :1`)
}
