//go:build linux

package harness

import (
	"io"
	"net"
	"time"

	"kvstore/server/relay"
)

// RoundTrip measures the median round trip through an idle relay with a delay. Timers make it longer than two delays.
func RoundTrip(delay time.Duration) (time.Duration, error) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer echo.Close()
	go func() { // ends with the listener or the relay
		if c, err := echo.Accept(); err == nil {
			defer c.Close()
			_, _ = io.Copy(c, c)
		}
	}()
	front, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer relay.Start(front, echo.Addr().String(), func(io.Reader) time.Duration { return delay }).Close()
	return medianEcho(front.Addr().String())
}

func medianEcho(address string) (time.Duration, error) {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	times, b := make([]float64, 21), []byte{0}
	for i := range times {
		began := time.Now()
		if _, err := c.Write(b); err != nil {
			return 0, err
		}
		if _, err := c.Read(b); err != nil {
			return 0, err
		}
		times[i] = float64(time.Since(began))
	}
	return time.Duration(Median(times)), nil
}
