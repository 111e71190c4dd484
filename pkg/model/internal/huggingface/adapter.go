package huggingface

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// UnnamedBase is the placeholder that a model file stores as the name of a base model from a local folder. Model files
// never contain local paths.
const UnnamedBase = "folder"

// base returns the name and revision of the base model, in the form that the Python libraries accept. name is "" if it
// is unknown.
func (e *export) base() (name, revision string, onHub bool) {
	name = cmp.Or(e.Base, e.entry.Base, e.entry.Model)
	if ref, err := hub.ParseRef(name); err == nil {
		return ref.Repo, ref.Revision, true
	}
	return choose(e.Base == "" && name == UnnamedBase, "", name), "", false
}

// addAdapter adds the files of a PEFT adapter, with the weights that LoRA training has changed: the low-rank matrices
// and the head.
func (e *export) addAdapter(rest []nn.Tensor, head []safetensors.Tensor) error {
	base, revision, _ := e.base()
	switch {
	case e.entry.Mode != pretrained.LoRA:
		return fmt.Errorf("the model was trained with mode: %s, so it has no adapter; export the whole model", e.entry.Mode)
	case base == "":
		return errors.New("an adapter must name its base model, but this model was trained from a local folder; give that folder's path with --base")
	}
	if err := e.checkBase(rest); err != nil {
		return err
	}
	tensors, saved := head, map[string]bool{}
	for _, t := range head {
		saved[module(t.Name)] = true
	}
	for _, t := range rest {
		switch s, _ := e.net.Source(t.Name); {
		case isAdapter(t.Name):
			stored := e.stored(t)
			stored.Name = e.net.ModuleName(stored.Name)
			tensors = append(tensors, stored)
		case s.Head && e.hasHead():
			tensors, saved[module(s.Name)] = append(tensors, e.stored(t)), true
		}
	}
	config := object{"peft_type": "LORA", "base_model_name_or_path": base, "revision": choose[any](revision != "", revision, nil),
		"task_type": map[string]any{"": "FEATURE_EXTRACTION", "ForCausalLM": "CAUSAL_LM", "ForSequenceClassification": "SEQ_CLS", "ForTokenClassification": "TOKEN_CLS"}[e.task],
		"r":         e.entry.Rank, "lora_alpha": e.entry.Alpha, "bias": "none", "inference_mode": true, "fan_in_fan_out": e.net.Family == "gpt2",
		"target_modules": e.net.Targets(), "lora_dropout": e.entry.LoRADropout, "modules_to_save": slices.Sorted(maps.Keys(saved))}
	if e.net.Kind == pretrained.ImageModel { // PEFT has no task types for images.
		config["task_type"] = nil
	}
	if e.multimodalBase() {
		config["target_modules"] = e.nestInMultimodal(tensors)
	} else if e.twoClasses() {
		// The adapter's target_modules setting can stay as it is, because it matches no module of the vision encoder.
		nested := slices.Clone(tensors)
		e.nestInMultimodal(nested)
		tensors = append(tensors, nested...)
	}
	e.addJSON(pretrained.AdapterConfig, config)
	e.addTensors("adapter_model.safetensors", named("base_model.model.", tensors))
	return nil
}

// multimodalBase reports whether transformers loads an adapter's base as a multimodal model, rather than as its text model.
func (e *export) multimodalBase() bool {
	return e.entry.Config[pretrained.MultimodalKey] != nil && !e.twoClasses()
}

// twoClasses reports whether the adapter must work with two different Python classes of the transformers library. For
// some multimodal base models, AutoModelForCausalLM loads only the text model, whose modules are named differently from
// those of the multimodal class. The adapter then stores each tensor under both names.
func (e *export) twoClasses() bool {
	return e.entry.Config[pretrained.MultimodalKey] == "qwen3_5" && e.task == "ForCausalLM"
}

// nestInMultimodal renames an adapter's tensors, in place, to the names that they have in the multimodal model. It
// returns the value for target_modules, a pattern that excludes the vision and audio encoders.
func (e *export) nestInMultimodal(tensors []safetensors.Tensor) string {
	outer := choose(e.task == "", "", "model.")
	for i, t := range tensors {
		if isAdapter(t.Name) {
			tensors[i].Name = outer + "language_model." + strings.TrimPrefix(t.Name, outer)
		}
	}
	return `.*language_model\.(.*\.)?(` + strings.ReplaceAll(strings.Join(e.net.Targets(), "|"), ".", `\.`) + ")"
}

// checkBase verifies that the frozen tensors equal those of the base model, because an adapter does not include them.
//
// If the base model is not available on this machine, checkBase skips the comparison. It returns an error instead if
// the job started from another adapter, which may have been merged into the frozen tensors.
func (e *export) checkBase(rest []nn.Tensor) error {
	frozen := slices.DeleteFunc(slices.Clone(rest), func(t nn.Tensor) bool {
		s, _ := e.net.Source(t.Name)
		return isAdapter(t.Name) || s.Head && e.hasHead() || strings.Contains(t.Name, ".running_")
	})
	for _, name := range []string{e.Base, cmp.Or(e.entry.Base, e.entry.Model)} {
		if name == "" || name == UnnamedBase && name != e.Base {
			continue
		}
		folder, err := pretrained.Open(hub.Locate(nil, "", name))
		if err != nil {
			continue
		}
		if _, err := folder.WeightFiles(); err != nil {
			continue
		}
		base, _, err := folder.Weights(e.net, frozen)
		if err != nil {
			return fmt.Errorf("the base model %s: %w", name, err)
		}
		for _, b := range base {
			own := frozen[slices.IndexFunc(frozen, func(t nn.Tensor) bool { return t.Name == b.Name })]
			if !slices.Equal(own.Widen().F32, b.Widen().F32) {
				return fmt.Errorf("cannot export only the adapter, because the frozen tensor %s differs from the one in the base model "+
					"%s. Check that --base names the right model. If the job used start.weights or merged another adapter, export the "+
					"whole model instead", b.Name, name)
			}
		}
		return nil
	}
	if e.entry.Base != "" {
		return errors.New("cannot export only the adapter without a local copy of the base model. The job started from another " +
			"adapter, which may have changed the base weights. Pass the base model's folder with --base, or export the whole model")
	}
	return nil
}

// module returns the outermost module of a tensor, such as "classifier".
func module(tensor string) string {
	name, _, _ := strings.Cut(tensor, ".")
	return name
}
