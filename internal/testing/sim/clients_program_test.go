package sim

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// programHost is the machine of the user's program.
const programHost = "10.0.3.9"

// program is one process of a user that trains with a callback. The test decides when the callback returns.
type program struct {
	port    *simnet.Port
	client  *client.Client
	id      string // of its job
	stop    context.CancelFunc
	running sync.WaitGroup

	called  chan callback
	release chan struct{}
	ended   chan error // nil after it has downloaded the model
	model   string     // the hash of that

	mu      sync.Mutex // guards watched
	watched *pb.Job
}

// callback is one call of a program's callback.
type callback struct {
	epoch   int
	weights [sha256.Size]byte
}

// startProgram makes the same call each time, with the defaults of the client.
func (s *scenario) startProgram(settings []string) (*program, error) {
	p := &program{port: s.net.Port(programHost), called: make(chan callback), release: make(chan struct{}), ended: make(chan error, 2)}
	var err error
	p.client, err = client.New(client.Config{Coordinators: slices.Sorted(maps.Values(s.peers)), Security: secure.Config{Dialer: p.port}})
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(s.t.Context())
	p.stop = stop
	answer, err := p.client.Submit(ctx, &pb.SubmitRequest{JobYaml: []byte(jobFile), FileName: "job.yaml", DataRoot: s.dir, Overrides: settings, Supervised: true, AttachKey: "fit"})
	if err != nil {
		p.kill()
		return nil, err
	}

	p.id = answer.JobId
	p.running.Go(func() { p.ended <- p.supervise(ctx, filepath.Join(s.dir, "epoch.safetensors")) })
	p.running.Go(func() { p.ended <- p.follow(ctx) })
	return p, nil
}

func (p *program) supervise(ctx context.Context, file string) error {
	last := int32(-1)
	return p.client.Supervise(ctx, p.id, file, func(ctx context.Context, e *pb.EpochResult) (bool, error) {
		if e.Epoch <= last {
			return false, fmt.Errorf("called for epoch %d after epoch %d", e.Epoch, last)
		}
		last = e.Epoch

		weights, err := os.ReadFile(file)
		if err != nil {
			return false, err
		}
		select {
		case p.called <- callback{int(e.Epoch), sha256.Sum256(weights)}:
		case <-ctx.Done():
		}
		select {
		case <-p.release:
		case <-ctx.Done():
		}
		return false, ctx.Err()
	})
}

// follow watches the job to its end, and downloads the model.
func (p *program) follow(ctx context.Context) error {
	err := p.client.Watch(ctx, p.id, func(m *pb.WatchResponse) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if m.Job != nil {
			p.watched = m.Job
		}
		return nil
	})
	if err != nil {
		return err
	}

	h := sha256.New()
	err = p.client.Download(ctx, p.id, h)
	p.model = fmt.Sprintf("%x", h.Sum(nil))
	return err
}

// sees returns the job as the program has last heard of it.
func (p *program) sees() *pb.Job {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watched
}

// kill ends the process without a word to the cluster.
func (p *program) kill() {
	p.port.Close()
	p.stop()
	p.running.Wait()
	_ = p.client.Close() // its connections are broken
}
