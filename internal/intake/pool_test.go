package intake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// changingPool changes the last result of every task.
type changingPool struct {
	runner offload.Runner
	change func(*offload.Result)
	forgot bool
}

func (p *changingPool) Forget() { p.forgot = true }

func (*changingPool) Size() int { return 64 }

func (p *changingPool) Run(ctx context.Context, task offload.Task) ([]byte, error) {
	output, failed := p.runner.Run(ctx, task)
	results, err := offload.UnpackResults(output)
	if err = errors.Join(failed, err); err != nil {
		return nil, err
	}
	p.change(&results[len(results)-1])
	return offload.PackResults(results)
}

func TestFaultyWorkerChangesNoRecordAndNoCache(t *testing.T) {
	r := &pb.SubmitRequest{DataRoot: t.TempDir(), JobYaml: []byte("{name: a, data: {format: images, train: images, size: 2}, " +
		"model: [flatten, dense: 2], loss: cross_entropy, optimizer: sgd, epochs: 1, global_batch: 8}")}
	var file bytes.Buffer
	err := png.Encode(&file, image.NewGray(image.Rect(0, 0, 2, 2)))
	for i := range 1600 { // 50 batches
		class := filepath.Join(r.DataRoot, "images", fmt.Sprint(i%2))
		err = errors.Join(err, os.MkdirAll(class, 0o700), os.WriteFile(filepath.Join(class, fmt.Sprint(i, ".png")), file.Bytes(), 0o600))
	}
	want, failed := submission(t.Context(), job.Reader{}, r, nil)
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*offload.Result){
		"sound":  func(*offload.Result) {},
		"pixel":  func(r *offload.Result) { r.Pixels[0] ^= 1 },
		"broken": func(r *offload.Result) { *r = offload.Result{Broken: "is cut off"} },
	} {
		var reader job.Reader
		reader.Decoding.Cache, reader.Decoding.Threads = t.TempDir(), 1
		pool := &changingPool{change: change}
		got, err := pooledSubmission(t.Context(), pool, reader, Request{Job: r})
		cached, failed := submission(t.Context(), reader, r, nil)
		if err = errors.Join(err, failed); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if !bytes.Equal(got.TrainManifest, want.TrainManifest) || !bytes.Equal(cached.TrainManifest, want.TrainManifest) {
			t.Errorf("%s: the records differ", name)
		}
		if warned := strings.Contains(fmt.Sprint(got.Notes), "incorrectly"); warned != (name != "sound") || pool.forgot != warned {
			t.Errorf("%s: the notes are %q, and the pool forgot its results: %v", name, got.Notes, pool.forgot)
		}
	}
}
