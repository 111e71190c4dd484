// Package modelcmd implements the commands that use a trained or pretrained model: eval, predict, explain, sample,
// generate, serve, export and import.
package modelcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// modelUse holds the settings that are common to the commands of this package: the model file, its job, and the records
// to apply the model to.
type modelUse struct {
	path    string // path is the model file. If it is empty, the job's initial weights are used.
	job     jobfile.File
	split   string           // split is "test", "validation" or "train". It is empty if the command never reads the job's data.
	records string           // records is a file of new records to use instead of a split, or "-" for standard input. It may be empty.
	labels  string           // labels is the file with the targets of the records, if those are an IDX file.
	input   io.Reader        // standard input
	stderr  func() io.Writer // stderr returns the writer for warnings.
	outputs []outfile.Output // the files that the command writes
	threads int
	// precision, prompt, threshold and maxTokens are passed on in the fields of model.Options with the same names.
	precision     string
	prompt        string
	threshold     string
	maxTokens     int
	choosesPrompt bool // choosesPrompt is true if the command has the --prompt flag for embedding models.

	// published describes which columns to read if the model is a pretrained one in Hugging Face format.
	published prepare.Use
	labeled   bool // labeled is true if the records include their targets.

	// promptColumn and answerColumn select the columns of a language model's records. If empty, the columns from
	// training are used.
	promptColumn, answerColumn string
}

// addJob adds --job and the flags that override parts of the job file.
func (u *modelUse) addJob(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&u.job.Path, "job", "j", "", "job file that the model was trained with; not needed if the model file contains it")
	cliflag.JobFile(&u.job, cmd.Flags())
	u.stderr = cmd.ErrOrStderr
}

// addFlags adds the flags for a command that can read the job's data: the job flags, --data to choose a split, and the
// compute flags.
func (u *modelUse) addFlags(cmd *cobra.Command) {
	u.addJob(cmd)
	u.split = "test"
	cmd.Flags().Var((*split)(&u.split), "data", "which records of the job: test, validation or train")
	// Give the flag its own name in the environment and in configuration files, because docker-compose.yml already uses
	// LOCKSTEP_DATA for a folder.
	config.Rename(cmd.Flags().Lookup("data"), "data-split")
	u.addCompute(cmd)
}

// split is the value of the flag --data, which selects the test, validation or training split of a job's data.
type split string

func (s *split) String() string { return string(*s) }
func (*split) Type() string     { return "string" }

// Set implements pflag.Value.
func (s *split) Set(name string) error {
	if !slices.Contains([]string{"test", "validation", "train"}, name) {
		return errors.New("expected test, validation or train")
	}
	*s = split(name)
	return nil
}

// addCompute adds the flags for the number of threads and the numeric precision of inference.
func (u *modelUse) addCompute(cmd *cobra.Command) {
	cmd.Flags().IntVar(&u.threads, "threads", 0, "compute threads (default: all cores)")
	cmd.Flags().Var((*precision)(&u.precision), "precision", "float32, or int8 for less memory; by default as the model was evaluated in training")
}

func (u *modelUse) options() model.Options {
	return model.Options{Threads: u.threads, ISA: os.Getenv("LOCKSTEP_ISA"), Precision: u.precision, Prompt: u.prompt, Threshold: u.threshold, MaxTokens: u.maxTokens}
}

// addThreshold adds the flag for the decision thresholds of a binary or multi-label classifier.
func (u *modelUse) addThreshold(cmd *cobra.Command) {
	cmd.Flags().StringVar(&u.threshold, "threshold", "", "probability that a label, or the rarer of two classes, needs to be predicted: auto (chosen in training), 0.2 or NAME=0.2")
}

// takeArgs stores the optional positional arguments MODEL and FILE. FILE is a shorthand for --records FILE.
func (u *modelUse) takeArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		u.path = args[0]
	}
	switch {
	case len(args) < 2:
		return nil
	case u.records != "" && u.records != args[1]:
		return usererr.Usage(fmt.Errorf("%s and --records %s both specify the input records; give only one of them", args[1], u.records))
	}
	return cmd.Flags().Set("records", args[1])
}

// checkRecords validates --records and its combination with other flags.
func (u *modelUse) checkRecords(cmd *cobra.Command) error {
	switch flags := cmd.Flags(); {
	case flags.Changed("records") && u.records == "":
		return usererr.Usage(errors.New("--records is empty: give a file"))
	case u.records == "" && len(u.published.Text) > 0:
		return usererr.Usage(errors.New("--text names a column of new records; give their file with --records"))
	case u.records == "" && u.prompt != "":
		return usererr.Usage(errors.New("--prompt only applies to new records; give their file with --records"))
	case u.records != "" && flags.Changed("data"):
		return usererr.Usage(errors.New("--records and --data both select the input records; use only one of them"))
	}
	return nil
}

// opened is a loaded model together with its job and the command's settings.
type opened struct {
	*model.Model
	use     *modelUse
	file    *model.File      // file is the model file, or nil if the model was not loaded from one.
	checked *jobfile.Checked // checked is the job with its data. It is nil if the job's data was not read.
}

// load loads the model. Callers normally use open, which also checks that no output file would overwrite an input.
//
// It reads the job's data only if the command needs the job's records, or if the model file does not record how the
// training data was encoded. It returns an error if the job's data is encoded differently from the training data,
// because different classes, columns or statistics would make the predictions wrong.
func (u *modelUse) load(ctx context.Context) (*opened, error) {
	u.job.Overrides = append(u.job.Overrides, u.columnOverrides()...)
	if u.isPublished() {
		return u.openPublished(ctx)
	}
	o := &opened{use: u}
	parts := model.Parts{Name: model.NameOf(u.path), ShareWeights: true}
	var err error
	if u.path != "" {
		if o.file, err = model.ReadFileCached(u.path, u.precision, u.job.Reader.Decoding.Cache); err != nil {
			return nil, u.unreadable(err)
		}
		parts.Weights, parts.SHA256 = o.file.Weights, o.file.SHA256
		parts.Provenance, _ = o.file.Provenance() // Ignore the error, because a model is usable without its provenance.
		u.inheritPrecision(o.file)
	}
	if parts.Job, err = u.spec(o.file); err != nil {
		return nil, err
	}
	if u.job.Path != "" {
		parts.Name = parts.Job.Name
	}
	if o.file != nil {
		if parts.Data, err = o.file.Data(); err != nil && !errors.Is(err, model.ErrNoCoding) {
			return nil, usererr.Usage(err)
		}
		if parts.Data != nil {
			parts.Job.Data = parts.Job.Data.As(parts.Data.Fit)
		}
	}
	if parts.Data == nil || u.split != "" && u.records == "" {
		if o.checked, err = u.prepare(ctx, o.file, &parts); err != nil {
			return nil, err
		}
		if o.file != nil && !o.file.CodedAs(parts.Data) {
			return nil, u.otherData(errors.New("the data's classes, columns or statistics differ from those stored in the model"))
		}
		// The model was trained without masking its padding tokens, so it must not mask them now either.
		if o.file != nil && parts.Data.Fit.Padded && !o.file.Padded() {
			data := *parts.Data
			data.Fit.Padded = false
			parts.Data, parts.Plan = &data, nil
		}
	}
	options := u.options()
	options.Column = strings.Join(u.published.Text, ",")
	// A contrastive job trains an embedding model to match each anchor text with a related text. On such a job's
	// records, the model embeds the anchors. They play the role of queries, so they get the model's query prompt.
	if u.readsJob() && parts.Job.Contrastive() && len(parts.Data.Fit.Tokenizers) > 0 {
		options.Prompt = "query"
	}
	if o.Model, err = model.New(parts, options); err != nil {
		if errors.Is(err, model.ErrMisfit) {
			err = usererr.Hint(fmt.Errorf("the model %s does not fit %s: %w", u.path, u.jobName(), err), "check that the model was trained with this job file")
		}
		return nil, usererr.Usage(err)
	}
	u.notePrompts(o.Model)
	o.warnIfLearned()
	return o, nil
}

// warnIfLearned warns if the model has already seen the job's test or validation records, so that results on them are
// too optimistic. That happens if the model was retrained on all rows (data.refit), or if its prediction intervals were
// calibrated on those records.
func (o *opened) warnIfLearned() {
	if o.checked == nil || o.use.records != "" || o.use.split != "test" && o.use.split != "validation" {
		return
	}
	files := map[string]dataset.Files{"test": o.checked.Spec.Data.Test, "validation": o.checked.Spec.Data.Validation}[o.use.split]
	switch learned := o.HeldOut(); {
	case learned.Refitted && files.Path == "":
		fmt.Fprintf(o.use.stderr(), "lockstep: warning: the model was refitted on the %s records (data.refit), so its metrics on them are too optimistic; "+
			"use the metrics that `lockstep train` printed before the refit, or evaluate on new rows with --records\n", o.use.split)
	case learned.Intervals != nil:
		fmt.Fprintf(o.use.stderr(), "lockstep: warning: the intervals were calibrated on the %s records, so their coverage on those records is too optimistic\n", o.use.split)
	}
}

// spec returns the job from the file given by --job or, without that flag, the job stored in the model file.
func (u *modelUse) spec(f *model.File) (*job.Spec, error) {
	if u.job.Path != "" {
		spec, _, err := u.job.Decode()
		// The job's data is not needed, so use the model file's copy of the job, which already has its defaults filled
		// in.
		if err == nil && f != nil && (!spec.Pinned() || len(resolve.BalancedWeights(spec)) > 0) && (u.split == "" || u.records != "") {
			return f.Job(u.job.Reader, u.columnOverrides())
		}
		if f != nil {
			spec = f.KeepRules(spec)
		}
		return spec, err
	}
	missing := usererr.Usage(errors.New("--job is missing: give the job file that the model was trained with"))
	if f == nil {
		return nil, missing
	}
	spec, err := f.Job(u.job.Reader, u.job.Overrides)
	switch {
	case errors.Is(err, model.ErrNoJob):
		return nil, missing
	case err != nil:
		return nil, usererr.Usage(err)
	case u.split != "" && u.records == "":
		return nil, usererr.Usage(usererr.Hint(fmt.Errorf("no input data was given, and the model file %s does not store the path of its training data", u.path),
			"give new records with --records FILE, or a job file that names the data with --job FILE"))
	}
	return spec, nil
}

// prepare reads the job's data. It then sets three fields of the given model.Parts: the job, the description of the
// data, and the network.
func (u *modelUse) prepare(ctx context.Context, f *model.File, p *model.Parts) (*jobfile.Checked, error) {
	if u.job.Path == "" {
		return nil, usererr.Usage(fmt.Errorf("--job is missing: %s does not record how its data was encoded, so give the job file that names its training data", u.path))
	}
	file := new(u.job)
	if u.path != "" {
		file = asTrained(u.job, p.Provenance)
	}
	spec, request, err := file.Read(ctx)
	if err != nil {
		return nil, err
	}
	if f != nil {
		spec = f.KeepRules(spec)
	}
	spec = withoutDefaultPrecision(spec)
	if p.Data != nil { // Read the data with the image decoder, tokenizer and random split that the model was trained with.
		spec.Data = spec.Data.As(p.Data.Fit)
	} else if u.path != "" {
		// A model file that does not record its data's encoding is older than version 2 of the algorithm that splits
		// data at random, so use version 1.
		spec.Data.Splitter = 1
	}
	c, err := jobfile.CheckData(ctx, spec, request.GetDataRoot())
	if err != nil {
		return nil, err
	}
	j := c.Job
	if p.Weights == nil { // There is no model file, so load the job's initial weights.
		if j, err = j.WithWeights(); err != nil {
			return nil, usererr.Usage(err)
		}
	}
	p.Job, p.Data, p.Plan = c.Spec, c.Train, j.Inference
	if u.path != "" {
		return c, nil
	}
	if c.Start == nil && len(c.Spec.Pretrained) > 0 {
		p.SHA256 = c.Spec.Pretrained[0].SHA256
		return c, nil
	}
	if c.Start == nil {
		return nil, usererr.Usage(fmt.Errorf("no model file was given, and %s has no start section that names one; give a model file as the argument", u.job.Path))
	}
	if msg := c.Start.Warning(); msg != "" {
		fmt.Fprintln(u.stderr(), "lockstep: warning:", msg)
	}
	p.SHA256 = c.Start.SHA256
	return c, nil
}

// jobName returns the name of the job for messages.
func (u *modelUse) jobName() string {
	if u.job.Path == "" {
		return "the job stored in it"
	}
	return u.job.Path
}

func (u *modelUse) unreadable(err error) error {
	if info, statErr := os.Stat(u.path); statErr == nil && info.IsDir() {
		err = fmt.Errorf("%s is a folder without a config.json, so it is not a model; give a .safetensors file or the folder of a pretrained model", u.path)
	}

	switch ext := strings.ToLower(filepath.Ext(u.path)); {
	case ext == ".onnx" && errors.Is(err, safetensors.ErrFormat):
		err = usererr.Hint(err, "`lockstep import` converts ONNX files")
	case ext == ".gguf" && errors.Is(err, safetensors.ErrFormat):
		err = usererr.Hint(err, "lockstep writes GGUF files but does not read them; use the model that this file was exported from")
	// Records can be a safetensors file too, so the order looks wrong only if the model's name has another extension.
	case ext != ".safetensors" && strings.EqualFold(filepath.Ext(u.records), ".safetensors"):
		err = usererr.Hint(err, fmt.Sprintf("the model comes before the records, so try swapping %s and %s", u.path, u.records))
	}
	return usererr.Usage(err)
}

// otherData returns the error for a model that was trained on different data than the job has. The argument describes
// the difference.
func (u *modelUse) otherData(why error) error {
	return usererr.Usage(usererr.Hint(fmt.Errorf("%s was not trained on the data of %s: %w", u.path, u.jobName(), why),
		"use the job file, data and --set that it was trained with; to apply it to new data, use `lockstep predict --records FILE`"))

}

// manifest returns the description of the dataset split (training, validation or test) that --data selects.
func (o *opened) manifest() (*shard.Manifest, error) {
	m := map[string]*shard.Manifest{"train": o.checked.Train, "validation": o.checked.Valid, "test": o.checked.Test}[o.use.split]
	if m == nil {
		other := "train"
		if o.checked.Valid != nil {
			other = "validation"
		}
		return nil, usererr.Usage(fmt.Errorf("%s has no %s data; use --data %s", o.use.job.Path, o.use.split, other))
	}
	return m, nil
}

// badData marks an error as a usage error if it was caused by the user's data.
func badData(err error) error {
	var bad *dataset.Error
	if errors.As(err, &bad) {
		return usererr.Usage(err)
	}
	return err
}

// stream returns the records of the file given by --records or, without that flag, of the split that --data selects.
func (o *opened) stream() (s *dataset.Stream, err error) {
	if o.use.records != "" {
		if o.use.records == "-" {
			s, err = dataset.StreamInput(o.Job().Data, o.use.input, "standard input", o.Data())
		} else if isPipe(o.use.records) {
			s, err = dataset.StreamInput(o.Job().Data, &pipeReader{path: o.use.records}, o.use.records, o.Data())
		} else {
			s, err = dataset.StreamRecords(o.Job().Data, o.use.records, o.Data())
		}
		if err != nil {
			err = usererr.Usage(err)
		}
		return s, err
	}
	m, err := o.manifest()
	if err != nil {
		return nil, err
	}
	return dataset.StreamSplit(o.checked.Spec.Data, o.checked.Root, m)
}
