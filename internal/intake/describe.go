package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Describe examines an upload, whose files are in r.Files.Tree. It detects the splits, counts their records, and
// generates a job file for them.
func (in *Intake) Describe(ctx context.Context, r Request) (*pb.DescribeUploadResponse, error) {
	r.Job = &pb.SubmitRequest{FileName: "the upload"}
	return describeStep().call(ctx, in, in.long, r)
}

func describeStep() step[*pb.DescribeUploadResponse] {
	return step[*pb.DescribeUploadResponse]{"describe", describeUpload}
}

// uploaded holds the state for generating a job file from uploaded files. The job is generated in the same way as for a
// command such as `lockstep train data.csv`.
type uploaded struct {
	autojob.Command
	tree   string
	reader job.Reader
}

func describeUpload(ctx context.Context, reader job.Reader, r Request) (_ *pb.DescribeUploadResponse, err error) {
	reader.Decoding.Cache, reader.Decoding.Threads = r.Cache, r.Threads
	if reader.Scope, err = r.Files.scope(r.Cache); err != nil {
		return nil, err
	}
	u := &uploaded{Command: commandOf(r.Describe), tree: r.Files.Tree, reader: reader}
	if err := u.findSplits(ctx); err != nil {
		return nil, err
	}

	found := &pb.DescribeUploadResponse{}
	err = u.describe(ctx, found)
	// Include the warning, because it may explain the error.
	if warning := u.Contents.Ambiguity(u.Path); warning != "" && err != nil {
		return nil, fmt.Errorf("%s\n%w", warning, err)
	} else if warning != "" {
		found.Notes = []string{warning}
	}
	for _, warning := range u.Contents.Warnings(u.Path) {
		found.Notes = append(found.Notes, "warning: "+warning.Error())
	}
	return found, err
}

func commandOf(r *pb.DescribeUploadRequest) autojob.Command {
	return autojob.Command{Path: r.GetPath(), Contents: new(inventory.Contents), Flags: autojob.Flags{
		Target: r.GetTarget(), Test: r.GetTest(), Group: r.GetSplitGroup(), SplitTime: r.GetSplitTime(), Quantiles: r.GetQuantiles(), Anomalies: r.GetAnomalies(),
		Time: r.GetTime(), By: r.GetBy(), Known: r.GetKnown(), Horizon: int(r.GetHorizon()), Period: r.GetPeriod(), Combine: r.GetCombine(), Gaps: r.GetGaps(),
		User: r.GetUser(), Item: r.GetItem(), Rating: r.GetRating(),
		Model: r.GetModel(), TextEncoder: r.GetTextEncoder(), ImageEncoder: r.GetImageEncoder(), Prompt: r.GetPromptColumn(), Answer: r.GetAnswerColumn(),
	}}
}

// local maps a path in the job to a path on this machine. The result never lies outside the upload's directory.
func (u *uploaded) local(name string) string { return filepath.Join(u.tree, filepath.Clean("/"+name)) }

// findSplits detects the splits of the data at Path. If Path is empty, it defaults to the upload's only file or folder,
// or else to the whole upload. Models do not count.
func (u *uploaded) findSplits(ctx context.Context) error {
	top, err := os.ReadDir(u.tree)
	top = slices.DeleteFunc(top, func(e os.DirEntry) bool {
		return e.Name() == filekind.UploadedModels || e.Name() == path.Clean(u.Model) || inventory.HoldsModel(os.DirFS(u.tree), e.Name())
	})
	switch {
	case len(top) == 0 || err != nil:
		return cmp.Or(err, errors.New("the upload has no data files"))
	case u.Path != "":
	case u.Test != "":
		return errors.New("the request sets test but not path, so the whole upload would be used for training, including the test data. " +
			"Set path to the training file or folder")
	case len(top) == 1:
		u.Path = top[0].Name()
	default:
		u.Path = "."
	}
	u.Name = autojob.JobName(u.Path)

	info, err := os.Stat(u.local(u.Path))
	u.IsFolder = err == nil && info.IsDir() || inventory.NamesArchives(u.local(u.Path))
	if !u.IsFolder {
		return nil
	}
	u.ModelClassifies = func() bool { return u.modelClassifies(ctx) }
	if err := u.FindSplits(ctx, u.local(u.Path)); err != nil {
		return err
	}
	if u.IsImages() && !u.Contents.Images && !u.NamesModel() {
		if err := u.retryAsTables(ctx); err != nil {
			return err
		}
	}
	u.DropReplacedSplits(u.local)
	return nil
}

// retryAsTables looks for tables with unknown extensions, such as iris.data, in a folder that has no classes of images.
// Such files count as tables only if the command names a target, but a user of the web UI picks the target afterwards,
// from the columns that the description lists.
func (u *uploaded) retryAsTables(ctx context.Context) error {
	withTarget := u.Command
	withTarget.Target, withTarget.Contents = "any", new(inventory.Contents)
	err := withTarget.FindSplits(ctx, u.local(u.Path))
	if !withTarget.Contents.Tables {
		return nil
	}
	u.Contents = withTarget.Contents
	return err
}

// describe fills in the response with the splits, the table's columns and the generated job file.
func (u *uploaded) describe(ctx context.Context, found *pb.DescribeUploadResponse) error {
	_, err := u.JobFile()
	needsTarget := errors.Is(err, autojob.ErrNoTarget)
	if err != nil && !needsTarget { // Report mistakes in the request before reading any data.
		return err
	}

	for _, name := range []string{inventory.Train, inventory.Validation, inventory.Test} {
		if u.Split(name) == nil {
			continue
		}
		split := &pb.UploadSplit{Name: name, Path: inventory.Within(u.Path, u.Contents.Splits[name])}
		if name == inventory.Test && u.Test != "" {
			split.Path = u.Test
		}
		found.Splits = append(found.Splits, split)
		if split.Records, err = u.count(ctx, name, needsTarget); err != nil {
			return err
		}
		if name == inventory.Train && split.Records == 0 && u.IsImages() && !u.Contents.Images {
			return fmt.Errorf("%s has no data to train on; choose a table such as a CSV file, or a folder with a subfolder of images or texts for each class",
				inventory.Subject(u.Path))
		}
	}

	text, err := u.JobFile()
	if err == nil {
		_, err = u.reader.Decode("job.yaml", text, nil)
	}
	found.JobYaml, found.Columns, found.Target = string(text), u.Columns, u.Target
	return err
}

// count returns the number of images or rows in a split. For the training table it also records the column names,
// chooses the last column as the target if one is needed, and drops the held-out tables that lack the target.
func (u *uploaded) count(ctx context.Context, split string, needsTarget bool) (int64, error) {
	if dataset.IsCoNLL(u.TrainPath()) || u.NamesModel() && !u.HasLabels() {
		return 0, nil
	}
	data, err := u.dataOf(split)
	if err != nil {
		return 0, err
	}
	if u.IsImages() {
		return dataset.CountImages(ctx, data, "/")
	}
	table, err := dataset.Profile(ctx, data, "/")
	if err != nil {
		return 0, err
	}
	if split != inventory.Train || len(table.Columns) == 0 || u.Contents.Texts {
		return table.Rows, nil
	}

	for _, c := range table.Columns {
		if c.Name != "" { // A job cannot name such a column. It occurs if every line ends in a separator.
			u.Columns = append(u.Columns, c.Name)
		}
	}
	if needsTarget && len(u.Columns) > 0 {
		u.Target = u.Columns[len(u.Columns)-1]
	}
	if u.Target != "" {
		u.DropUnlabeled(ctx, data, "/", u.ColumnsIn(u.Target))
	}
	return table.Rows, nil
}

// dataOf returns a dataset spec whose training data are the given split, so that the split can be read by itself.
func (u *uploaded) dataOf(split string) (dataset.Spec, error) {
	data, model := map[string]any{"format": "images"}, "auto"
	// Name a dummy pretrained model, because only such a job may omit the target.
	if !u.IsImages() {
		data, model = map[string]any{"format": "table", "hf_features": true, "text_files": u.Contents.Texts, "rules": int(rules.NewestOfTables)}, "./unused"
	}
	data["train"] = u.Split(split)
	text := autojob.AppendField([]byte("name: upload\n"), "data", data, true)
	spec, err := u.reader.Decode(u.Path, autojob.AppendField(text, "model", model, true), nil)
	if err != nil {
		return dataset.Spec{}, err
	}
	return spec.Data, nil
}
