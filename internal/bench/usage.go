package bench

import (
	"bufio"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Usage holds the resources that a coordinator uses.
type Usage struct {
	Processor float64 `json:"processor"` // CPU seconds per second
	Memory    float64 `json:"memory"`    // resident memory in bytes
	// Entries is the number of Raft log entries per second. Log is the growth of the data directory in bytes per
	// second.
	Entries float64 `json:"entries"`
	Log     float64 `json:"log"`
}

// steady measures the coordinators' resource use while all jobs are running and nothing fails.
func (t *clusterBench) steady(ctx context.Context, r *ClusterResult) error {
	leader, err := t.leader(ctx)
	if err != nil {
		return err
	}
	before, err := t.sample(ctx, "")
	if err != nil {
		return err
	}
	began := time.Now()
	select {
	case <-time.After(t.options.Measure):
	case <-ctx.Done():
		return ctx.Err()
	}
	after, err := t.sample(ctx, "")
	if err != nil {
		return err
	}
	took, followers := time.Since(began).Seconds(), float64(len(after)-1)
	for name, a := range after {
		b := before[name]
		u := Usage{(a.Processor - b.Processor) / took, a.Memory, (a.Entries - b.Entries) / took, (a.Log - b.Log) / took}
		if name == leader {
			r.Leader = u
			continue
		}
		r.Follower.Processor += u.Processor / followers
		r.Follower.Memory += u.Memory / followers
		r.Follower.Entries += u.Entries / followers
		r.Follower.Log += u.Log / followers
	}
	return nil
}

// terms counts the elections that were not caused by killing a leader, and stores the count in r.
func (t *clusterBench) terms(ctx context.Context, r *ClusterResult) error {
	term, err := t.term(ctx)
	r.OtherElections = term - t.firstTerm
	for _, n := range r.Elections {
		r.OtherElections -= n
	}
	return err
}

// term waits until all coordinators are alive, and returns the leader's Raft term.
func (t *clusterBench) term(ctx context.Context) (int, error) {
	leader, err := t.leader(ctx)
	if err != nil {
		return 0, err
	}
	all, err := t.sample(ctx, "")
	return int(all[leader].term), err
}

// coordinatorSample holds a coordinator's resource use since it started, and its Raft term.
type coordinatorSample struct {
	Usage
	term float64
}

// sample returns the resource use of each coordinator, by name. It skips the coordinator with the given name. An empty
// name skips none.
func (t *clusterBench) sample(ctx context.Context, dead string) (map[string]coordinatorSample, error) {
	out := map[string]coordinatorSample{}
	for _, p := range t.cluster.Processes() {
		if p.Name == dead {
			continue
		}
		var u coordinatorSample
		if err := t.scrape(ctx, p.Address, map[string]*float64{
			"process_cpu_seconds_total": &u.Processor, "process_resident_memory_bytes": &u.Memory, "lockstep_raft_applied_index": &u.Entries, "lockstep_raft_term": &u.term,
		}); err != nil {
			return nil, fmt.Errorf("cannot read the metrics of %s: %w", p.Name, err)
		}
		err := filepath.WalkDir(filepath.Join(t.cluster.Dir(), p.Name), func(_ string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return nil // Ignore errors, because a snapshot may be deleted during the walk.
			}
			if info, err := d.Info(); err == nil {
				u.Log += float64(info.Size())
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		out[p.Name] = u
	}
	return out, nil
}

// scrape reads a coordinator's Prometheus metrics. The given map holds the names of the wanted metrics, each with a
// pointer through which its value is stored.
func (t *clusterBench) scrape(ctx context.Context, address string, into map[string]*float64) error {
	tls, err := secure.ClientTLS(t.certs.machine)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/metrics", nil)
	if err != nil {
		return err
	}
	// A custom Transport ignores any proxy in the environment.
	answer, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: tls(), DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	found := 0
	for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if to := into[name]; to != nil {
			if *to, err = strconv.ParseFloat(value, 64); err != nil {
				return err
			}
			found++
		}
	}
	if found < len(into) {
		return fmt.Errorf("the metrics endpoint returned only %d of the %d expected metrics (HTTP status %s)", found, len(into), answer.Status)
	}
	return nil
}
