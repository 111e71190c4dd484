package serve

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// tableModel returns an untrained MLP for a table with 6 numbers and 8 categories, and a record in JSON.
func tableModel(b *testing.B) (model.Parts, string) {
	dir, table := b.TempDir(), "n0,n1,n2,n3,n4,n5,c0,c1,c2,c3,c4,c5,c6,c7,label\n"
	var fields []string
	for row := range 256 {
		fields = fields[:0]
		for i := range 6 {
			v := float64(row*(i+1)%97) / 8
			table, fields = table+fmt.Sprint(v, ","), append(fields, fmt.Sprintf(`"n%d": %v`, i, v))
		}
		for i := range 8 {
			v := fmt.Sprint("kind", row%(2+3*i))
			table, fields = table+v+",", append(fields, fmt.Sprintf(`"c%d": %q`, i, v))
		}
		table += []string{"no\n", "yes\n"}[row%3%2]
	}
	must(b, os.WriteFile(filepath.Join(dir, "table.csv"), []byte(table), 0o666))
	text, err := os.ReadFile("../../../bench/serve/table.yaml")
	must(b, err)
	spec, err := job.Decode("table.yaml", text, nil)
	must(b, err)
	j, err := prepare.New(b.Context(), spec, dir)
	must(b, err)
	return model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}, "{" + strings.Join(fields, ", ") + "}"
}

// BenchmarkPredictTable sends requests of one record over TCP, from 32 clients per thread. The
// results include the clients.
func BenchmarkPredictTable(b *testing.B) {
	parts, record := tableModel(b)
	s := start(b, "", func(c *Config) {
		c.Threads = runtime.GOMAXPROCS(0)
		c.Queue = 64 * c.Threads
		c.Open = func(context.Context) (*model.Model, error) {
			return model.New(parts, model.Options{Threads: c.Threads})
		}
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	ctx, stop := context.WithCancel(b.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		if err := s.Run(ctx, l, nil); err != nil {
			b.Error(err)
		}
	})
	request := fmt.Appendf(nil, "POST /predict HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(record), record)
	b.SetParallelism(32)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		if err := repeat(l.Addr().String(), request, pb); err != nil {
			b.Error(err)
		}
	})
}

// repeat sends a request again and again on one connection. It takes less CPU time than http.Client.
func repeat(address string, request []byte, pb *testing.PB) error {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer c.Close()
	for responses := bufio.NewReader(c); pb.Next(); {
		if _, err := c.Write(request); err != nil {
			return err
		}
		response, err := http.ReadResponse(responses, nil)
		if err != nil {
			return err
		}
		if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %v", response.Status, err)
		}
	}
	return nil
}
