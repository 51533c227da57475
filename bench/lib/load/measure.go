package main

import (
	"database/sql/driver"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// report is the result of a run. All times are in microseconds.
type report struct {
	Seconds float64 `json:"seconds"`
	// Successful operations.
	Operations int `json:"operations"`
	// Successful write operations.
	Writes int `json:"writes"`
	// Attempts that conflicted with another transaction and were retried.
	Conflicts int `json:"conflicts"`
	// The latency of successful operations.
	P50 float64 `json:"p50Us"`
	P99 float64 `json:"p99Us"`
	Max float64 `json:"maxUs"`
	// A wait is the time between consecutive successes on a connection, including any failed attempts.
	P99Wait     float64 `json:"p99WaitUs"`
	LongestWait float64 `json:"longestWaitUs"`
	// The operation counts of the slowest and the fastest connection.
	Fewest int `json:"fewest"`
	Most   int `json:"most"`
	// Error counts, keyed by message.
	Errors map[string]int `json:"errors"`
	// Successful operations in each second of the run.
	InSecond []int `json:"inSecond"`
	// This program's CPU time.
	ClientCPU float64 `json:"clientCpuUs"`
}

// tally holds the statistics of one connection.
type tally struct {
	latencies []time.Duration
	// The final wait is cut off at the end of the measurement.
	waits     []time.Duration
	writes    int
	conflicts int
	errors    map[string]int
	inSecond  []int
}

// The delay between reconnection attempts.
const redialPause = 10 * time.Millisecond

var (
	rate = int64(numberIn("LOAD_RATE"))
	// The operations that all connections have begun.
	begun atomic.Int64
)

// nextTurn waits until the next operation is due, and returns the time from which its latency
// counts. That includes the wait for a free connection. It returns false if the run is over.
func nextTurn(now, begin, end time.Time, operations int64) (time.Time, bool) {
	number := begun.Add(1)
	if goesOn := number <= operations && now.Before(end); rate == 0 || !goesOn {
		return now, goesOn
	}
	due := begin.Add(time.Duration(number * int64(time.Second) / rate))
	if due.After(now) {
		time.Sleep(due.Sub(now))
		return time.Now(), true
	}
	return due, true
}

// run measures for `duration`, or until the sessions have together begun that many operations.
func run(connector driver.Connector, work workload, sessions []*session, duration time.Duration, operations int64) report {
	tallies := make([]tally, len(sessions))
	var all sync.WaitGroup
	begun.Store(0)
	used := processorTime()
	begin := time.Now()
	for i := range sessions {
		all.Add(1)
		go func() {
			defer all.Done()
			tallies[i] = repeat(connector, work, sessions[i], begin, begin.Add(duration), operations)
		}()
	}
	all.Wait()
	taken, used := time.Since(begin), processorTime()-used
	result := summary(tallies, taken)
	result.ClientCPU = microseconds(used)
	return result
}

// repeat runs the operation on one connection until `end`. It does not back off after errors.
func repeat(connector driver.Connector, work workload, s *session, begin, end time.Time, operations int64) tally {
	result := tally{errors: map[string]int{}, inSecond: make([]int, 1+int(end.Sub(begin)/time.Second))}
	at := time.Now()
	lastSuccess := at
	for {
		started, goesOn := nextTurn(at, begin, end, operations)
		if !goesOn {
			break
		}
		s.writes, s.conflicts = 0, 0
		err := work.operation(s)
		now := time.Now()
		result.conflicts += s.conflicts
		if err == nil {
			result.latencies = append(result.latencies, now.Sub(started))
			result.writes += min(1, s.writes)
			result.inSecond[min(int(now.Sub(begin)/time.Second), len(result.inSecond)-1)]++
			result.waits = append(result.waits, now.Sub(lastSuccess))
			lastSuccess = now
		} else {
			result.errors[err.Error()]++
			if errors.Is(err, driver.ErrBadConn) {
				s = redial(connector, work, s, end)
				now = time.Now()
			}
		}
		at = now
	}
	if at != lastSuccess {
		result.waits = append(result.waits, at.Sub(lastSuccess))
	}
	return result
}

func redial(connector driver.Connector, work workload, broken *session, end time.Time) *session {
	_ = broken.connection.Close()
	for time.Now().Before(end) {
		if s, err := dial(broken.ctx, connector, work); err == nil {
			return s
		}
		time.Sleep(redialPause)
	}
	return broken
}

func summary(tallies []tally, taken time.Duration) report {
	result := report{Seconds: taken.Seconds(), Errors: map[string]int{}, Fewest: len(tallies[0].latencies)}
	result.InSecond = make([]int, len(tallies[0].inSecond))
	var latencies, waits []time.Duration
	for _, one := range tallies {
		latencies = append(latencies, one.latencies...)
		waits = append(waits, one.waits...)
		result.Writes += one.writes
		result.Conflicts += one.conflicts
		result.Fewest = min(result.Fewest, len(one.latencies))
		result.Most = max(result.Most, len(one.latencies))
		for second, count := range one.inSecond {
			result.InSecond[second] += count
		}
		for text, count := range one.errors {
			result.Errors[text] += count
		}
	}
	result.Operations = len(latencies)
	slices.Sort(latencies)
	slices.Sort(waits)
	result.P50 = percentile(latencies, 50)
	result.P99 = percentile(latencies, 99)
	result.Max = percentile(latencies, 100)
	result.P99Wait = percentile(waits, 99)
	result.LongestWait = percentile(waits, 100)
	return result
}

// percentile returns the given percentile in microseconds, or 0 for an empty slice.
func percentile(sorted []time.Duration, percent int) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return microseconds(sorted[min(len(sorted)*percent/100, len(sorted)-1)])
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func microseconds(duration time.Duration) float64 {
	return float64(duration.Nanoseconds()) / 1000
}
