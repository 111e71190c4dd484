package jobfile

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOnlyTheSameDataAskForTheSamePlan(t *testing.T) {
	digest := func(table string) string {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "t.csv"), []byte(table), 0o644); err != nil {
			t.Fatal(err)
		}

		f := File{
			Path: filepath.Join(dir, "job.yaml"), Log: io.Discard,
			Content:      []byte("name: a\nmodel: auto\ndata: {format: csv, train: t.csv, target: label}\nscale: {machines: all}\n"),
			Survey:       func(context.Context, *job.Spec) (*survey.Cluster, error) { return nil, io.EOF },
			EarlierScale: func(context.Context, string) (id, override string, err error) { return "", "", nil },
		}
		if _, _, _, err := f.Load(t.Context()); f.Expansion.Digest == "" {
			t.Fatal(err)
		}
		return f.Expansion.Digest
	}

	first, moved := digest("x,label\n1,0\n"), digest("x,label\n1,0\n")
	if corrected := digest("x,label\n1,1\n"); moved != first || corrected == first {
		t.Errorf("%s; in another folder %s; with another label %s", first, moved, corrected)
	}
}

func TestRefusalComesBeforeTheDataAreHashed(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "t.csv"), []byte("x,label\n1,0\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	refusal := errors.New("too many jobs")
	f := File{
		Path: filepath.Join(dir, "job.yaml"), Log: io.Discard,
		Content:      []byte("name: a\nmodel: auto\ndata: {format: csv, train: t.csv, target: label}\nscale: {machines: all}\n"),
		Permit:       func(context.Context, *pb.SubmitRequest) error { return refusal },
		Survey:       func(context.Context, *job.Spec) (*survey.Cluster, error) { return nil, io.EOF },
		EarlierScale: func(context.Context, string) (id, override string, err error) { return "", "", nil },
	}
	if _, _, _, err := f.Load(t.Context()); !errors.Is(err, refusal) || f.Expansion.Digest != "" {
		t.Errorf("got %v after hashing %v", err, f.Expansion.Digest)
	}
}
