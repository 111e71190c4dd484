package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// overloadConnections is the number of connections in the overload test. It is four times the server's default queue
// length.
const overloadConnections = 1024

// result holds the measurements of one phase of the load test.
type result struct {
	latencies []time.Duration // latencies holds the sorted latencies of the successful requests.
	refused   int             // refused counts the responses with status 429.
	elapsed   time.Duration
}

func (r result) rate() float64 { return float64(len(r.latencies)) / r.elapsed.Seconds() }

// millis returns the q-quantile of the latency, in milliseconds.
func (r result) millis(q float64) float64 {
	if len(r.latencies) == 0 {
		return math.NaN()
	}
	return r.latencies[int(q*float64(len(r.latencies)))].Seconds() * 1000
}

// connection is a minimal HTTP client, which takes less CPU time than http.Client.
type connection struct {
	net.Conn
	reader *bufio.Reader
}

func dial(address string) (*connection, error) {
	c, err := net.Dial("tcp", address)
	return &connection{c, bufio.NewReader(c)}, err
}

// post sends a body to /predict, and copies the response to out.
func (c *connection) post(body []byte, out io.Writer) (status int, err error) {
	if err := c.SetDeadline(time.Now().Add(5 * time.Minute)); err != nil {
		return 0, err
	}
	request := net.Buffers{fmt.Appendf(nil, "POST /predict HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", len(body)), body}
	if _, err := request.WriteTo(c.Conn); err != nil {
		return 0, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusTooManyRequests {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 500))
		return 0, fmt.Errorf("%s: %s", response.Status, text)
	}
	_, err = io.Copy(out, response.Body)
	return response.StatusCode, err
}

// load sends requests on n concurrent connections, cycling through the bodies. Each connection calls next before every
// request, and stops when it returns false.
func load(address string, bodies [][]byte, n int, next func() bool) (r result, err error) {
	var mu sync.Mutex // guards r
	var group errgroup.Group
	began := time.Now()
	for first := range n {
		group.Go(func() error {
			c, err := dial(address)
			if err != nil {
				return err
			}
			defer c.Close()
			for i := first; next(); i++ {
				sent := time.Now()
				status, err := c.post(bodies[i%len(bodies)], io.Discard)
				if err != nil {
					return err
				}
				mu.Lock()
				if status == http.StatusOK {
					r.latencies = append(r.latencies, time.Since(sent))
				} else {
					r.refused++
				}
				mu.Unlock()
			}
			return nil
		})
	}
	err = group.Wait()
	r.elapsed = time.Since(began)
	slices.Sort(r.latencies)
	return r, err
}

// closedLoop runs n clients for the duration d. Each client sends its next request as soon as the previous one is
// answered.
func closedLoop(ctx context.Context, address string, bodies [][]byte, n int, d time.Duration) (result, error) {
	phase, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	r, err := load(address, bodies, n, func() bool { return phase.Err() == nil })
	if err == nil {
		err = ctx.Err()
	}
	return r, err
}

// openLoop sends the given number of requests per second for the duration d, regardless of the responses. It falls
// behind that rate only while all connections are busy.
func openLoop(ctx context.Context, address string, bodies [][]byte, rate float64, d time.Duration) (result, error) {
	phase, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var mu sync.Mutex // guards due
	due := time.Now()
	return load(address, bodies, overloadConnections, func() bool {
		mu.Lock()
		due = due.Add(time.Duration(float64(time.Second) / rate))
		wait := time.Until(due)
		mu.Unlock()
		select {
		case <-time.After(wait):
		case <-phase.Done():
		}
		return phase.Err() == nil
	})
}
