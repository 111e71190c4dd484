package dataset

import (
	"fmt"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/arrays"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/idx"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/interactions"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tagged"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Spec holds the data section of a job.
type Spec struct {
	// Format is the name of a format of the Catalogue.
	Format string
	// Name refers to a dataset that is stored on a cluster, such as "clothes" or "clothes@2". File paths are then
	// relative to that dataset. If Name is empty, the paths refer to the user's own files.
	Name string
	// Train and Test specify where the training and test records come from. If Test is the zero value, there is no test
	// set.
	Train, Test Files
	// Validation specifies the optional validation records. They are evaluated after every epoch, and control early
	// stopping and the learning rate. The test set is then evaluated only once, at the end.
	Validation Files
	// Refit means that the job ends by training again on all records of Train, including the held-out ones. It is false
	// if no records are held out.
	Refit bool
	// Splitter is the version of the algorithm that holds out records at random. Zero selects version 2.
	Splitter int
	// Unseen restricts the records that version 3 may hold out. It restricts nothing if Unseen.Below is 0 or 1.
	Unseen shard.Unseen
	// Preshuffle controls whether the training records are shuffled before they are stored. Held-out records always
	// keep the order of their files.
	Preshuffle Preshuffle
	// Options are the settings of the format: *IDX, *CSV, …
	Options Options
	// TokenizerFile is the path of a model file that contains the pretrained tokenizers. If it is empty, each tokenizer
	// is read from the files of its pretrained model.
	TokenizerFile string
	// Scope restricts which files may be read, and maps their names to locations. A nil Scope allows all files.
	Scope *pathscope.Scope
	// Decoding holds this machine's cache directory and thread limit for preparing the data.
	Decoding Decoding
}

// hooks returns the hooks of the spec's format. They are all zero if the spec has no options.
func (s *Spec) hooks() core.Hooks {
	if s.Options == nil {
		return core.Hooks{}
	}
	return s.Options.Reader().Hooks
}

// classFormat is the nn.Entry.Class of the formats in the Catalogue.
const classFormat = "format"

// formats returns all data formats, sorted by name. To add a format, create a package in
// internal/data/dataset/internal and list it here.
func formats() []core.Format {
	return []core.Format{arrays.Format(), tables.Format(), idx.Format(), images.Format(), interactions.Format(), language.Format(), series.Format(), tables.TableFormat(), tagged.Format(), text.Format()}
}

// sharedFormats caches the list of all data formats, because decoding a single job looks up a format several times. The
// cached list must not be modified, so a function that returns parts of it calls formats() to get a fresh list.
var sharedFormats = sync.OnceValue(formats)

// Catalogue lists the formats and the augmentations that a job file can name, in
// the order of the documentation.
func Catalogue() []nn.Entry {
	var all []nn.Entry
	for _, f := range formats() {
		f.Class = classFormat
		all = append(all, f.Entry)
	}
	return append(all, Augmentations()...)
}

// Has reports whether the named format accepts the given job field.
func Has(name, field string) bool {
	return slices.ContainsFunc(sharedFormats(), func(f core.Format) bool {
		return f.Name == name && slices.ContainsFunc(f.Fields, func(f nn.Field) bool { return f.Name == field })
	})
}

// Decode converts the data section of a job, as decoded from YAML or JSON, to a Spec. A field whose value is nil counts
// as not set. All problems are returned together as Errors, with paths that begin with "data".
func Decode(section map[string]any) (Spec, error) {
	given := map[string]any{}
	for key, value := range section {
		if value != nil {
			given[key] = value
		}
	}
	data := nn.Field{Name: "data", Type: nn.TypeFormat}
	args, wrong := schema.Check("", map[string]any{data.Name: given}, []nn.Field{data}, Catalogue())
	if len(wrong) > 0 {
		return Spec{}, errorsOf(wrong)
	}
	return NewSpec(args.Node(data.Name))
}

// NewSpec converts a data section that is given as an nn.Node to a Spec. The node's kind must be one of the formats in
// the Catalogue. All problems are returned together as Errors.
func NewSpec(n nn.Node) (Spec, error) {
	all := sharedFormats()
	i := slices.IndexFunc(all, func(f core.Format) bool { return f.Name == n.Kind })
	if i < 0 {
		return Spec{}, Errors{{Path: n.Path, Msg: fmt.Sprintf("unknown format %q", n.Kind)}}
	}
	a, wrong := all[i].Args(n)
	errs := errorsOf(wrong)
	if len(errs) > 0 {
		return Spec{}, errs
	}
	bad := func(field, format string, args ...any) {
		errs = append(errs, &Error{Path: n.Path + "." + field, Msg: fmt.Sprintf(format, args...)})
	}
	spec := Spec{Format: n.Kind, Name: a.Text("name"), Train: filesOf(a.Mapping("train")), Test: filesOf(a.Mapping("test")), Validation: filesOf(a.Mapping("validation"))}
	if n.Kind == tables.TableName {
		spec.Format = tables.Name
	}
	if a.Int("splitter") != core.ExactSplitter {
		spec.Splitter = a.Int("splitter")
	}
	unseen := a.Mapping("unseen")
	spec.Unseen = shard.Unseen{Below: unseen.Float("below"), Gaps: unseen.Ints("gaps"), Seed: unseen.Uint64("seed"), Columns: unseen.Texts("columns"),
		EveryClass: unseen.Bool("every_class")}
	spec.Refit = a.Has("refit") && a.Bool("refit") && (core.HeldOut(spec.Test) || core.HeldOut(spec.Validation))
	if a.Has("name") {
		checkName(spec, bad)
	}
	checkFiles(spec, a, bad)
	spec.Options = all[i].Decode(a, bad)
	if spec.Splitter == core.FirstSplitter && spec.needsExactSplit() {
		bad("splitter", "splitter version 1 does not support folds or a split by time, and can only stratify a test set by class; remove data.splitter")
	}
	if len(errs) > 0 {
		return Spec{}, errs
	}
	return spec, nil
}

// errorsOf converts the validation errors from schema.Check to Errors.
func errorsOf(errs nn.Errors) Errors {
	var out Errors
	for _, e := range errs {
		out = append(out, &Error{Path: e.Path, Msg: e.Msg, Err: e})
	}
	return out
}
