package intake

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
	"github.com/lockstep-ml/lockstep/internal/input/layout"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Describe finds the splits among the files of r.Files.Tree, counts their records, and writes the automatic job for them.
func (in *Intake) Describe(ctx context.Context, r Request) (*pb.DescribeUploadResponse, error) {
	r.Job = &pb.SubmitRequest{FileName: "the upload"}
	return describeStep().call(ctx, in, in.long, r)
}

func describeStep() step[*pb.DescribeUploadResponse] {
	return step[*pb.DescribeUploadResponse]{"describe", describeUpload}
}

// uploaded is the file or folder of an upload.
type uploaded struct {
	layout.Contents
	path   string // as the job names it
	reader job.Reader
}

func describeUpload(ctx context.Context, reader job.Reader, r Request) (_ *pb.DescribeUploadResponse, err error) {
	reader.Decoding.Cache, reader.Decoding.Threads = r.Cache, r.Threads
	if reader.Scope, err = r.Files.scope(); err != nil {
		return nil, err
	}
	u := &uploaded{reader: reader}
	if err := u.findSplits(ctx, r.Files.Tree, r.Target); err != nil {
		return nil, err
	}

	found := &pb.DescribeUploadResponse{Target: r.Target}
	err = u.count(ctx, found)
	if warning := u.Ambiguity(u.path); warning != "" && err != nil { // it may explain the error
		return nil, fmt.Errorf("%s\n%w", warning, err)
	} else if warning != "" {
		found.Notes = []string{warning}
	}
	found.Notes = append(found.Notes, u.Warnings(u.path)...)
	found.JobYaml = u.job(found)
	return found, err
}

// findSplits looks into the only file or folder below tree, or else into tree itself.
func (u *uploaded) findSplits(ctx context.Context, tree, target string) error {
	top, err := os.ReadDir(tree)
	if len(top) == 0 || err != nil {
		return cmp.Or(err, errors.New("the upload has no files"))
	}
	u.path = "."
	if len(top) == 1 {
		u.path = top[0].Name()
		if u.Tables = !top[0].IsDir() && !layout.IsArchive(u.path); u.Tables {
			return nil
		}
	}
	if folder, err := layout.Read(ctx, filepath.Join(tree, u.path)); err == nil { // otherwise the reader of the data reports it
		u.Contents = folder.Contents(ctx, layout.Hints{Column: target != ""})
	}
	if u.Err != nil {
		return fmt.Errorf("%s: %w", u.path, u.Err)
	}
	return nil
}

// count adds the splits to found, and the columns of a table.
func (u *uploaded) count(ctx context.Context, found *pb.DescribeUploadResponse) error {
	for _, name := range []string{splitname.Train, splitname.Validation, splitname.Test} {
		if u.Field(u.path, name) == nil {
			continue
		}
		data, err := u.dataOf(name)
		if err != nil {
			return err
		}

		split := &pb.UploadSplit{Name: name, Path: layout.Within(u.path, u.Splits[name])}
		found.Splits = append(found.Splits, split)
		if !u.Tables {
			if split.Records, err = dataset.CountImages(ctx, data, "/"); err != nil {
				return err
			}
			continue
		}

		table, err := dataset.Profile(ctx, data, "/")
		if err != nil {
			return err
		}
		split.Records = table.Rows
		if name == splitname.Train && len(table.Columns) > 0 {
			for _, c := range table.Columns {
				found.Columns = append(found.Columns, c.Name)
			}
			found.Target = cmp.Or(found.Target, found.Columns[len(found.Columns)-1])
			u.DropUnlabeled(ctx, u.path, data, "/", []string{found.Target})
		}
	}
	return nil
}

// dataOf returns a dataset that has a split as its training data.
func (u *uploaded) dataOf(split string) (dataset.Spec, error) {
	data, model := map[string]any{"format": "images"}, "auto"
	if u.Tables { // only the job of a pretrained model may lack a target
		data, model = map[string]any{"format": "table", "hf_features": true, "rules": int(rules.NewestOfTables)}, "./unused"
	}
	data["train"] = u.Field(u.path, split)
	spec, err := u.reader.Decode(u.path, []byte("name: upload\n"+field("data", data)+field("model", model)), nil)
	if err != nil {
		return dataset.Spec{}, err
	}
	return spec.Data, nil
}

// job returns the job file for the splits that were found.
func (u *uploaded) job(found *pb.DescribeUploadResponse) string {
	text := field("name", layout.JobName(u.path)) + "data:\n"
	if u.ImageParts {
		text += "  format: images\n"
	}
	for _, s := range found.Splits {
		text += field("  "+s.Name, u.Field(u.path, s.Name))
	}
	if u.Tables {
		text += field("  target", found.Target)
	}
	return text + "model: auto\n"
}

// field returns a line of a job file.
func field(key string, value any) string {
	written, _ := json.Marshal(value) // YAML reads JSON, and texts always encode
	return fmt.Sprintf("%s: %s\n", key, written)
}
