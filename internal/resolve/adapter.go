package resolve

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// openBase finds the base model of s, if that is a PEFT adapter. given, unless it is "", replaces the adapter's name for it.
func (p *pinner) openBase(ctx context.Context, s *source, given string) error {
	name, revision, err := pretrained.BaseOf(s.own)
	switch {
	case name == "" && err == nil && given != "":
		return fmt.Errorf("base is for a folder with only a PEFT adapter, which %s is not; remove it", s.name)
	case name == "" && given == "":
		return err
	case given != "":
		name = given
	case hub.IsRef(s.name) || !p.isFolder(name): // an adapter from the hub does not choose among local files
		onHub := strings.TrimSuffix("hf://"+name+"@"+revision, "@")
		if _, err := hub.ParseRef(onHub); err != nil {
			return fmt.Errorf("the base model %q of the adapter is not a folder here, nor owner/name on the Hugging Face Hub; use %s",
				name, remedy.Set("model.base", remedy.Verbatim("NAME")))
		}
		name = onHub
	}
	if s.base, err = p.locate(ctx, name); err != nil {
		return fmt.Errorf("the base model of the adapter: %w; model.base names another", err)
	}
	s.files = hub.Overlay(s.own, s.base.own)
	return nil
}

func (p *pinner) isFolder(name string) bool {
	info, err := p.Start.Scope.Stat(p.Start.Scope.Path(p.Root, name))
	return err == nil && info.IsDir()
}

// withTokenizer returns the model whose tokenizer s uses: an adapter need not have one.
func (s *source) withTokenizer() *source {
	if s.base == nil || hub.HasVocabulary(s.own) {
		return s
	}
	return s.base
}

// continueAdapter gives an entry the options of its folder's adapter, where the job has none.
func (p *pinner) continueAdapter(e *finetune.Entry) {
	o, ok := e.Folder.AdapterOptions()
	if !ok || e.Tie != "" {
		return
	}
	given := func(field string) bool { return p.Has(e.Path + "." + field) }
	if e.Mode, e.Targets = cmp.Or(e.Mode, o.Mode), cmp.Or(e.Targets, o.Targets); !given("lora_dropout") {
		e.LoRADropout = o.LoRADropout
	}
	if !given("rank") || e.Rank == o.Rank {
		if e.Rank = o.Rank; !given("alpha") {
			e.Alpha = o.Alpha
		}
	}
}

// loraFields returns the fields of a pretrained entry that only LoRA has.
func loraFields() []string { return []string{"rank", "alpha", "target_modules", "lora_dropout"} }

// asksForLoRA reports whether the entry at a path has one of them.
func asksForLoRA(spec *job.Spec, path string) bool {
	return slices.ContainsFunc(loraFields(), func(field string) bool { return spec.Has(path + "." + field) })
}

// LoRAWarnings warns of the options of LoRA in entries of another mode.
func LoRAWarnings(spec *job.Spec) (warnings []dataset.Warning) {
	for _, p := range spec.Pretrained {
		given := slices.DeleteFunc(loraFields(), func(field string) bool { return !spec.Has(p.Path + "." + field) })
		if p.Mode != pretrained.LoRA && len(given) > 0 {
			warnings = append(warnings, dataset.Warning{Field: p.Path + ".mode",
				Message: fmt.Sprintf("is %s, which ignores the options of LoRA; set it to lora, or remove %s", p.Mode, strings.Join(given, ", "))})
		}
	}
	return warnings
}

// setLoRA writes the options of LoRA into the job.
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
