package main

// A workload on the chat tables, which bench/write-cost.ts defines.

const (
	chatRooms     = 2000
	insertMessage = "INSERT INTO messages (room, body) VALUES (?, ?)"
)

func init() {
	workloads["chat-insert"] = workload{[]string{insertMessage}, func(s *session) error {
		s.writes++
		return s.exec(s.statements[0], 1+s.random.Int63n(chatRooms), randomHex(s, 100))
	}}
}
