package offload

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// keepingPool is one worker that keeps shards. fault may change or refuse the output of each task.
type keepingPool struct {
	runner Runner
	keeper *keeper
	tasks  int
	fault  func(task int, output []byte) ([]byte, error)
}

func (*keepingPool) Size() int             { return 0 }
func (*keepingPool) Forget()               {}
func (*keepingPool) KeeperThreads() int    { return 1 }
func (*keepingPool) AreKept([]string) bool { return false }

func (p *keepingPool) Run(ctx context.Context, t Task) ([]byte, error) {
	p.tasks++
	output, err := p.runner.Run(ctx, t)
	if err == nil {
		output, err = p.fault(p.tasks, output)
	}
	if err != nil {
		return nil, err
	}
	output, name, err := p.keeper.take(ctx, t.Piece, output)
	return append(output, name...), err
}

// greyShard returns a shard of three pieces, and the name that it must get. Image i has the gray level i.
func greyShard() (s *Shard, name string) {
	const images, side = 40, 256

	var content []byte
	for i := range images {
		content = append(content, bytes.Repeat([]byte{byte(i)}, side*side)...)
	}
	content = append(content, "classes"...)
	read := func(i int) (*Image, error) {
		return &Image{File: append([]byte("P5 1 1 255\n"), byte(i)), Resize: imagefile.Resize{Channels: 1, Height: side, Width: side}}, nil
	}
	return &Shard{Images: images, Read: read, End: []byte("classes"), Bytes: int64(len(content))}, fmt.Sprintf("%x", sha256.Sum256(content))
}

func TestKeep(t *testing.T) {
	failing := func(tasks ...int) func(int, []byte) ([]byte, error) {
		return func(task int, output []byte) ([]byte, error) {
			if slices.Contains(tasks, task) {
				return nil, errors.New("the worker is lost")
			}
			return output, nil
		}
	}
	miscomputing := func(_ int, output []byte) ([]byte, error) {
		results, err := UnpackResults(output)
		if err != nil {
			return nil, err
		}
		results[0].Fingerprint++
		return PackResults(results)
	}

	for name, c := range map[string]struct {
		budget int64
		fault  func(int, []byte) ([]byte, error)
		kept   bool
		err    error
	}{
		"without a fault":              {1 << 30, failing(), true, nil},
		"after a loss in the middle":   {1 << 30, failing(2), true, nil},
		"after a loss at the end":      {1 << 30, failing(3), true, nil},
		"locally after three losses":   {1 << 30, failing(1, 3, 6), false, nil},
		"locally without disk space":   {8 << 20, failing(), false, nil},
		"not at all if it is mistaken": {1 << 30, miscomputing, false, errWrong},
	} {
		t.Run(name, func(t *testing.T) {
			worker, leader := datacache.Dir(t.TempDir()), datacache.Dir(t.TempDir())
			budget := &cachebudget.Budget{Dir: string(worker), Limit: c.budget, Files: func() []cachebudget.File { return nil }}
			pool := &keepingPool{keeper: newKeeper(worker, budget), fault: c.fault}
			defer pool.keeper.close()

			s, want := greyShard()
			err := Keep(WithKeepers(With(t.Context(), pool), pool), 1, leader, []*Shard{s}, func(*Shard) {})
			if !errors.Is(err, c.err) {
				t.Fatalf("got %v, want %v", err, c.err)
			}
			if err != nil {
				return
			}
			if s.Name != want || len(s.Results) != s.Images {
				t.Errorf("the shard is %s with %d results, want %s", s.Name, len(s.Results), want)
			}
			if onWorker, onLeader := worker.HasShards([]string{want}), leader.HasShards([]string{want}); onWorker != c.kept || onLeader == c.kept {
				t.Errorf("on the worker: %v; on the leader: %v", onWorker, onLeader)
			}
		})
	}
}

func TestPieceSurvivesThePipe(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		input := bytes.Repeat([]byte{1}, random.IntN(20))
		want := Piece{Shard: random.Int64(), Bytes: random.Int64(), End: bytes.Repeat([]byte{2}, random.IntN(20))}
		data, got, err := cutPiece(withPiece(input, want))
		if err != nil || !bytes.Equal(data, input) || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%v and %v become %v and %v: %v", input, want, data, got, err)
		}
	}
}

func FuzzCutPiece(f *testing.F) {
	f.Add(withPiece([]byte("input"), Piece{Shard: 1, Bytes: 2, End: []byte("end")}))
	f.Fuzz(func(t *testing.T, message []byte) {
		if data, p, err := cutPiece(message); err == nil && !bytes.Equal(withPiece(slices.Clone(data), p), message) {
			t.Errorf("%v does not survive a round trip", message)
		}
	})
}
