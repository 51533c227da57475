module goose-up

go 1.21.0

require (
	github.com/mattn/go-sqlite3 v1.14.22
	github.com/pressly/goose/v3 v3.24.1
)

require (
	github.com/mfridman/interpolate v0.0.2 // indirect
	github.com/sethvargo/go-retry v0.3.0 // indirect
	go.uber.org/multierr v1.11.0 // indirect
	golang.org/x/sync v0.10.0 // indirect
)
