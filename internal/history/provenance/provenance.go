// Package provenance reconstructs a runnable job from the provenance that a model file records about its training.
//
// A model records no paths, so that its hash does not depend on them. [Job] fills in the paths that the user provides.
// [Locate] finds the remaining data files by their content. [Compare] describes how those files differ from the data
// that the model was trained on.
package provenance

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Sources holds the locations that the user has given for the files of a recorded job.
type Sources struct {
	// Root is the directory that contains the data.
	Root string
	// Files lists overrides that set the path of a file, such as data.train=train.csv.
	Files []string
	// Base is the file of weights, or the folder of a pretrained model, that the job started from.
	Base string
}

// splits returns the data splits in the order in which their files are searched for. The training split comes first,
// because the encoding of the others is fitted on it.
func splits() []shard.Split { return []shard.Split{shard.Train, shard.Validation, shard.Test} }

// Explain rewrites validation errors in a recorded job, which the user can neither see nor edit. It removes line
// numbers. For a missing file or a base model with the wrong checksum, it adds advice on the flags of `lockstep
// verify`. Other errors are returned unchanged.
func (s Sources) Explain(err error) error {
	var problems job.Problems
	if !errors.As(err, &problems) {
		return err
	}
	remedy := "--base must name the model that the job started from"
	if s.Base == "" {
		remedy = "delete the downloaded copy of the base model, and verify again"
	}
	var messages []string
	for _, p := range problems {
		if f := p.Finding; f.Kind == finding.Checksum {
			return fmt.Errorf("%s: %s; %s", f.Field, f.Problem, remedy)
		}
		messages = append(messages, cmp.Or(s.missingFile(p), p.Message))
	}
	return errors.New(strings.Join(messages, "\n"))
}

// missingFile returns an error message if the problem concerns a field that the user has set to a nonexistent file.
// Otherwise it returns "".
func (s Sources) missingFile(p job.Problem) string {
	for _, text := range s.Files {
		field, path, _ := strings.Cut(text, "=")
		if !strings.HasPrefix(p.Finding.Field, field) || remote.Is(path) {
			continue
		}

		message := "--set " + text + ": no file matches this path"
		if !filepath.IsAbs(path) {
			path = filepath.Join(s.Root, path)
			message += fmt.Sprintf("; a relative path starts from --data-root, which is %q", cmp.Or(s.Root, "."))
		}
		matches, _ := filepath.Glob(path) // Ignore the error: a malformed pattern matches nothing.
		_, err := os.Stat(path)
		missing := errors.Is(err, os.ErrNotExist) || machine.KindOf(err) == machine.InvalidName
		if missing && len(matches) == 0 && !strings.Contains(path, "**") {
			return message
		}
	}
	return ""
}

// Job decodes the job that a model has recorded, and fills in the file paths that the user has provided.
func Job(r job.Reader, p *model.Provenance, from Sources) (*job.Spec, error) {
	recorded, err := r.DecodeResolved("the model's job", []byte(p.Job))
	if err != nil {
		return nil, err
	}
	spec := recorded.Spec()
	open := unnamed(spec)
	var settings []job.Setting
	for _, text := range from.Files {
		field, path, _ := strings.Cut(text, "=")
		i := slices.IndexFunc(open, func(f string) bool { return f == field || f == field+".path" })
		if i < 0 || path == "" {
			return nil, fmt.Errorf("--set %s: expected FIELD=PATH, with one of the fields %s", text, strings.Join(open, ", "))
		}
		settings = append(settings, job.Setting{Path: open[i], Value: path})
		open = slices.Delete(open, i, i+1)
	}
	if spec.Data.Format == "arrays" && from.Base == "" && slices.Contains(open, "start.weights") {
		return nil, errors.New("the model was trained from a local model file (start.weights); give the path of that file with --base. " +
			"If you trained with lockstep.torch.fit, that file and the data were not kept. " +
			"In that case, run the script again with the same seed and compare the hashes, " +
			"or train a job written by lockstep.torch.save")
	}
	if settings, err = from.addStarts(settings, open); err != nil {
		return nil, err
	}
	return spec.With(settings...)
}

// addStarts appends settings that give the paths of the weights or pretrained model from which the job started. The
// second argument lists the job fields that still lack a path.
func (s Sources) addStarts(settings []job.Setting, open []string) ([]job.Setting, error) {
	base, err := filepath.Abs(s.Base)
	if err != nil {
		return nil, err
	}
	adapted := slices.IndexFunc(settings, func(s job.Setting) bool { return strings.HasSuffix(s.Path, ".base") })
	for _, field := range open {
		switch entry, isBase := strings.CutSuffix(field, ".base"); {
		case field == "start.vocabulary":
			return nil, fmt.Errorf("the model was trained with a local vocabulary file; give the path of that file with --set %s=PATH", field)
		case isBase && slices.Contains(open, entry+".model"):
			return nil, fmt.Errorf("the model was trained from a local adapter and its local base model. "+
				"Give the adapter's path with --base, and the base model's path with --set %s=PATH", field)
		case field != "start.weights" && !strings.HasSuffix(field, ".model") && !isBase:
			// This is a data file, which Locate finds by its content.
		case adapted >= 0 && strings.HasPrefix(field, "data.tokenizers") && (s.Base == "" || !hub.HasVocabulary(os.DirFS(base))):
			// The job started from an adapter without a vocabulary of its own, so the tokenizer comes from the adapted
			// model.
			settings = append(settings, job.Setting{Path: field, Value: settings[adapted].Value})
		case s.Base == "":
			return nil, fmt.Errorf("the model was trained from another, local model (%s); give the path of that model with --base", field)
		default:
			settings = append(settings, job.Setting{Path: field, Value: base})
		}
	}
	return settings, nil
}

// unnamed takes the job stored in a model file, and returns the fields that still hold a placeholder instead of a file
// path.
func unnamed(spec *job.Spec) (fields []string) {
	for field, path := range model.Paths(spec) {
		if path == model.Unnamed {
			fields = append(fields, field)
		}
	}
	return fields
}

// Print writes a model's recorded job as YAML. Leading comments give the edition (the version of the numerics) and the
// digest of each data split.
func Print(w io.Writer, p *model.Provenance) error {
	text := fmt.Sprintf("# edition %d\n", p.Edition)
	if p.UnfinishedAt > 0 {
		text += fmt.Sprintf("# unfinished: taken after step %d\n", p.UnfinishedAt)
	}
	for _, split := range splits() {
		if d, ok := p.Data[split]; ok {
			text += fmt.Sprintf("# data.%s: %d records, sha256:%s\n", split, d.Records, d.SHA256)
		}
	}
	_, err := io.WriteString(w, text+"resolved: true\n"+string(jobtext.Portable([]byte(p.Job))))
	return err
}
