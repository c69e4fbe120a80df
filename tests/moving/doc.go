// Package moving tests kvstore import, move and export, and a node that is started like a Redis. Real
// servers make all files and streams.
//
//	go test ./tests/moving -run .                          with the redis-server of the system
//	go test ./tests/moving -run . -servers=PATH,PATH       with these programs; make test-moving gets some
//	go test ./tests/moving -run . -large -timeout 0        also a million elements, and gigabytes
//	go test ./tests/moving -run . -tags moving -kvrocks=PATH       also from Kvrocks and the last release
//	go test ./tests/moving -run - -bench . -benchtime 1x    the speed beside Redis
package moving
