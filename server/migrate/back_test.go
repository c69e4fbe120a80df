package migrate

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"kvstore/resp"
	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// oneKeyServer stands for a node or a Redis whose only key is k. It knows the commands of an export.
type oneKeyServer struct {
	address client.Address
	info    string
	before  func(command string) // may be nil; runs under mu

	mu       sync.Mutex
	payload  string   // of DUMP; "" without the key
	listener net.Conn // for notices
}

func (s *oneKeyServer) start(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.address.Host = socket.Addr().String()
	var running sync.WaitGroup
	t.Cleanup(func() { socket.Close(); running.Wait() })
	running.Go(func() {
		for c, err := socket.Accept(); err == nil; c, err = socket.Accept() {
			running.Go(func() { s.serve(c) })
		}
	})
}

func (s *oneKeyServer) serve(c net.Conn) {
	defer c.Close()
	db, commands := "0", client.Reader{From: c}
	for args, err := commands.Command(); err == nil; args, err = commands.Command() {
		words := make([]string, len(args))
		for i, arg := range args {
			words[i] = string(arg)
		}
		s.mu.Lock()
		if s.before != nil {
			s.before(strings.Join(words, " "))
		}
		switch {
		case words[0] == "SELECT":
			db = words[1]
		case words[0] == "SUBSCRIBE" && words[1] == "__redis__:invalidate":
			s.listener = c
		}
		_, _ = io.WriteString(c, s.reply(words, db == "0" && s.payload != "")) // the next read fails too
		s.mu.Unlock()
	}
}

func (s *oneKeyServer) reply(words []string, hasKey bool) string {
	bulk := func(text string) string { return string(resp.AppendBulk(nil, []byte(text))) }
	either := func(with, without string) string { return map[bool]string{true: with, false: without}[hasKey] }
	switch words[0] {
	case "INFO":
		if s.payload != "" {
			return bulk(s.info + "db0:keys=1,expires=0\r\n")
		}
		return bulk(s.info)
	case "PING":
		return string(resp.AppendBulkArray(nil, append([]string{"pong"}, words[1:]...)...))
	case "PUBSUB":
		return "*2\r\n" + bulk(words[2]) + ":1\r\n"
	case "COMMAND":
		return "*1\r\n*0\r\n"
	case "DBSIZE", "EXISTS":
		return either(":1\r\n", ":0\r\n")
	case "VCLOCK":
		return "-NOPERM\r\n"
	case "SCAN":
		return "*2\r\n" + bulk("0") + either("*1\r\n"+bulk("k"), "*0\r\n")
	case "DUMP":
		return either(bulk(s.payload), "$-1\r\n")
	case "TYPE":
		return either("+string\r\n", "+none\r\n")
	case "GET":
		return bulk(s.payload)
	case "PEXPIRETIME", "PTTL":
		return either(":-1\r\n", ":-2\r\n")
	case "RESTORE":
		s.payload = words[3]
	}
	return "+OK\r\n"
}

// set is the write of a client. The caller holds mu, or the server has not started.
func (s *oneKeyServer) set(value string) {
	s.payload = string(rdb.Seal(rdb.AppendString([]byte{byte(rdb.String)}, []byte(value))))
	if s.listener != nil {
		fmt.Fprint(s.listener, "*3\r\n+message\r\n+__redis__:invalidate\r\n*1\r\n+k\r\n")
	}
}

// A client writes after both sides were found equal, just before the export would say that it is safe to switch.
func TestLastCheckOfAnExportSeesALateWrite(t *testing.T) {
	for _, writer := range []string{"nobody", "kvstore", "Redis"} {
		t.Run(writer, func(t *testing.T) {
			t.Parallel()
			node := &oneKeyServer{info: "kvstore_version:1\r\nnode_id:1\r\nring_state:ok\r\nring_node0:id=1,name=n1,state=alive\r\nrunning_scripts:0\r\n"}
			redis := &oneKeyServer{info: "redis_version:7\r\nrole:master\r\n"}
			node.set("old")
			node.before = func(command string) {
				if !strings.HasPrefix(command, "COMMAND LIST FILTERBY") { // the watch begins
					return
				}
				redis.mu.Lock()
				defer redis.mu.Unlock()
				if at := map[string]*oneKeyServer{"kvstore": node, "Redis": redis}[writer]; at != nil {
					at.set("new")
				}
			}
			node.start(t)
			redis.start(t)
			var out strings.Builder
			err := Back(t.Context(), MoveOptions{Accept: []string{gapSiblings}, From: node.address, To: redis.address, Scan: true, Output: Output{Text: &out, Progress: io.Discard}})
			switch safe := strings.Contains(out.String(), string(PhaseSafe)); {
			case writer == "nobody" && (err != nil || !safe):
				t.Errorf("%v\n%s", err, &out)
			case writer != "nobody" && (safe || !strings.Contains(fmt.Sprint(err), `still change in kvstore or in Redis: "k"`)):
				t.Errorf("%v\n%s", err, &out)
			}
		})
	}
}
