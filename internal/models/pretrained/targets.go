package pretrained

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// allLinear is the value of PEFT's target_modules that selects every dense layer of the backbone.
const allLinear = "all-linear"

// ModuleName converts the name of a layer or tensor in the weight files to its name in a loaded transformers model,
// which is the name that PEFT uses. The two differ for ViT and DINOv2: transformers 5 renames their layers when it
// loads a model, but PEFT does not rename them when it loads an adapter.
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

// matches reports whether target, an entry of target_modules, selects the given layer of the backbone. As in PEFT, a
// target matches the end of a layer's name.
func (n *Network) matches(layer, target string) bool {
	return unicode15.EqualFold(target, allLinear) || strings.HasSuffix("."+n.prefix+layer, "."+target) || strings.HasSuffix("."+n.prefix+n.ModuleName(layer), "."+target)
}

// adapt decides whether a dense layer of the backbone gets a LoRA adapter. It records the decision in b.adapted and
// returns it.
func (b *builder) adapt(layer string) bool {
	targets := strings.Fields(b.options.Targets)
	b.adapted[layer] = b.options.Mode == LoRA && (len(targets) == 0 || slices.ContainsFunc(targets, func(t string) bool { return b.matches(layer, t) }))
	return b.adapted[layer]
}

// checkTargets records an error for each entry of target_modules that matches no layer. PEFT would silently skip such
// an entry.
func (b *builder) checkTargets() {
	layers := slices.Collect(maps.Keys(b.adapted))
	for _, target := range strings.Fields(b.options.Targets) {
		if b.options.Mode == LoRA && !slices.ContainsFunc(layers, func(layer string) bool { return b.matches(layer, target) }) {
			*b.errs = append(*b.errs, fmt.Errorf("target_modules: %q is not a dense layer of the backbone; use %s, or choose from %s",
				target, allLinear, strings.Join(b.targetsOf(func(string) bool { return true }), ", ")))
		}
	}
}

// Targets returns a value for PEFT's target_modules that selects the layers that have a LoRA adapter.
func (n *Network) Targets() []string {
	return n.targetsOf(func(layer string) bool { return n.adapted[layer] })
}

// targetsOf returns a value for PEFT's target_modules that selects exactly the dense layers of the backbone that the
// callback accepts. It uses the shortest possible suffixes of their names.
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
			// Never use a bare "dense", because it would also match a layer in the head.
			if i == 0 || target != "dense" && !slices.ContainsFunc(others, func(o string) bool { return strings.HasSuffix(o, "."+target) }) {
				targets[target] = true
				break
			}
		}
	}
	return slices.Sorted(maps.Keys(targets))
}
