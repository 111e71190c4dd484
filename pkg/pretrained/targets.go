package pretrained

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// allLinear is the target that stands for every dense layer of the backbone.
const allLinear = "all-linear"

// ModuleName returns the name that a layer or tensor of the files has in memory, where PEFT finds it. transformers 5
// renames those of ViT and DINOv2 when it loads a model, but PEFT does not when it loads an adapter.
func (n *Network) ModuleName(stored string) string {
	names := []string{"attention.attention.query", "attention.q_proj", "attention.attention.key", "attention.k_proj",
		"attention.attention.value", "attention.v_proj", "attention.output.dense", "attention.o_proj"}
	switch n.Family {
	case "vit":
		names = append(names, "encoder.layer.", "layers.", "intermediate.dense", "mlp.fc1", "output.dense", "mlp.fc2")
	case "dinov2":
	default:
		return stored
	}
	return strings.NewReplacer(names...).Replace(stored)
}

// matches reports whether a target names a layer of the backbone: as in PEFT, it is the end of the layer's name.
func (n *Network) matches(layer, target string) bool {
	return unicode15.EqualFold(target, allLinear) || strings.HasSuffix("."+n.prefix+layer, "."+target) || strings.HasSuffix("."+n.prefix+n.ModuleName(layer), "."+target)
}

// adapt notes a dense layer of the backbone, and reports whether it gets a LoRA adapter.
func (b *builder) adapt(layer string) bool {
	targets := strings.Fields(b.options.Targets)
	b.adapted[layer] = b.options.Mode == LoRA && (len(targets) == 0 || slices.ContainsFunc(targets, func(t string) bool { return b.matches(layer, t) }))
	return b.adapted[layer]
}

// checkTargets refuses a target that names no layer, which PEFT would skip.
func (b *builder) checkTargets() {
	layers := slices.Collect(maps.Keys(b.adapted))
	for _, target := range strings.Fields(b.options.Targets) {
		if b.options.Mode == LoRA && !slices.ContainsFunc(layers, func(layer string) bool { return b.matches(layer, target) }) {
			*b.errs = append(*b.errs, fmt.Errorf("target_modules: %q is not a dense layer of the backbone; choose %s, or among %s",
				target, allLinear, strings.Join(b.targetsOf(func(string) bool { return true }), ", ")))
		}
	}
}

// Targets returns the target_modules of PEFT that name the layers with a LoRA adapter.
func (n *Network) Targets() []string {
	return n.targetsOf(func(layer string) bool { return n.adapted[layer] })
}

// targetsOf returns the shortest targets that name the chosen dense layers of the backbone, and no others.
func (n *Network) targetsOf(chosen func(layer string) bool) []string {
	var others []string
	for layer := range n.adapted {
		if !chosen(layer) {
			others = append(others, "."+n.ModuleName(layer))
		}
	}
	targets := map[string]bool{}
	for layer := range n.adapted {
		parts := strings.Split(n.ModuleName(layer), ".")
		for i := len(parts) - 1; i >= 0 && chosen(layer); i-- {
			target := strings.Join(parts[i:], ".")
			if i == 0 || target != "dense" && !slices.ContainsFunc(others, func(o string) bool { return strings.HasSuffix(o, "."+target) }) { // heads have a "dense" too
				targets[target] = true
				break
			}
		}
	}
	return slices.Sorted(maps.Keys(targets))
}
