package resolve

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// openBase locates the base model if the source is a PEFT adapter, and adds the base model's files to the source. The
// base model's name comes from the last argument or, if that is empty, from the adapter's configuration.
func (p *pinner) openBase(ctx context.Context, s *source, given string) error {
	name, revision, err := pretrained.BaseOf(s.own)
	switch {
	case name == "" && err == nil && given != "":
		return fmt.Errorf("model.base is set, but %s is not a standalone PEFT adapter, so it needs no base model; remove model.base", s.name)
	case name == "" && given == "":
		return err
	case given != "":
		name = given
	case hub.IsRef(s.name) || !p.isFolder(name): // An adapter from the Hub must not select a local folder as its base model.
		onHub := strings.TrimSuffix("hf://"+name+"@"+revision, "@")
		if _, err := hub.ParseRef(onHub); err != nil {
			return fmt.Errorf("the base model %q of the adapter is neither a local folder nor a Hugging Face name of the form owner/name; name the base model with %s",
				name, remedy.Set("model.base", remedy.Verbatim("NAME")))
		}
		name = onHub
	}
	if s.base, err = p.locate(ctx, name); err != nil {
		return fmt.Errorf("cannot open the base model of the adapter: %w; to use another base model, set model.base", err)
	}
	s.files = hub.Overlay(s.own, s.base.own)
	return nil
}

func (p *pinner) isFolder(name string) bool {
	info, err := p.Start.Scope.Stat(p.Start.Scope.Path(p.Root, name))
	return err == nil && info.IsDir()
}

// withTokenizer returns the source that provides the tokenizer. That is the base model if s is an adapter without a
// tokenizer of its own, and otherwise s itself.
func (s *source) withTokenizer() *source {
	if s.base == nil || hub.HasVocabulary(s.own) {
		return s
	}
	return s.base
}

// continueAdapter handles a job's pretrained model whose folder contains a PEFT adapter. It copies the adapter's LoRA
// options to the model's entry in the job, except for options that the job specifies.
func (p *pinner) continueAdapter(e *finetune.Entry) {
	o, ok := e.Folder.AdapterOptions()
	if !ok || e.Tie != "" {
		return
	}
	given := func(field string) bool { return p.Has(e.Path + "." + field) }
	e.Mode, e.Targets = cmp.Or(e.Mode, o.Mode), cmp.Or(e.Targets, o.Targets)
	if !given("lora_dropout") {
		e.LoRADropout = o.LoRADropout
	}
	if !given("rank") || e.Rank == o.Rank {
		e.Rank = o.Rank
		if !given("alpha") {
			e.Alpha = o.Alpha
		}
	}
}

// loraFields returns the names of the options of a pretrained model that apply only to LoRA.
func loraFields() []string { return []string{"rank", "alpha", "target_modules", "lora_dropout"} }

// asksForLoRA reports whether the job specifies any LoRA option for the pretrained model at the given field path.
func asksForLoRA(spec *job.Spec, path string) bool {
	return slices.ContainsFunc(loraFields(), func(field string) bool { return spec.Has(path + "." + field) })
}

// LoRAWarnings returns a warning for each of the job's pretrained models that has LoRA options although its fine-tuning
// mode is not "lora".
func LoRAWarnings(spec *job.Spec) (warnings []dataset.Warning) {
	for _, p := range spec.Pretrained {
		given := slices.DeleteFunc(loraFields(), func(field string) bool { return !spec.Has(p.Path + "." + field) })
		if p.Mode != pretrained.LoRA && len(given) > 0 {
			warnings = append(warnings, dataset.Warning{Field: p.Path + ".mode",
				Message: fmt.Sprintf("is %s, so the LoRA options have no effect; use %s, or remove %s", p.Mode, remedy.Set(p.Path+".mode", "lora"), strings.Join(given, ", "))})
		}
	}
	return warnings
}

// setLoRA writes the LoRA options of one pretrained model into the job.
func (p *pinner) setLoRA(e *finetune.Entry) {
	p.Set(e.Path+".rank", e.Rank)
	p.Set(e.Path+".alpha", e.Alpha)
	if e.Targets != "" {
		p.Set(e.Path+".target_modules", strings.Fields(e.Targets))
	}
	if e.LoRADropout > 0 {
		p.Set(e.Path+".lora_dropout", e.LoRADropout)
	}
}
