package table

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A text is the mean of the embeddings of its words. Adam moves the embedding of a rare word as far as that of a frequent
// one, so the network would memorize the rows by their rare words before it learns from the other columns. Three things prevent that:
//
//   - A large epsilon turns Adam into SGD with momentum, in which a word learns in proportion to its rows.
//   - Weight decay is then an L2 penalty, as in ridge regression. It falls with the number of rows.
//   - Noise on the mean penalizes the layers that read it, which would otherwise amplify small embeddings.
//
// bench/names.py measures the result.
const (
	wordDim = 32
	// wordNoise is the deviation of the noise for a text of one word.
	wordNoise = 0.3
	// wordEpsilon is Adam's epsilon for such a text, if the gradient of the loss has a variance of 1.
	wordEpsilon = 0.04
	// wordRate is the factor of the learning rate.
	wordRate = 3
	// wordDecay is the weight decay up to decayedRows training rows.
	wordDecay   = 1
	decayedRows = 1000
)

// addText adds the layers that make the vector of a text.
func (n *tableNet) addText(input, vector string, c *profile.Column) {
	n.features += wordDim
	n.Set("data.length", 256)
	embedding := object{"dim": wordDim, "deviation": 0.01, "from": input}
	if n.Defaults().RegularizesTexts && !n.mayGroupWords() {
		embedding["lr_factor"] = 0.1
	}
	if !n.addsNoise() {
		n.add("embedding", embedding)
		n.add("sequence_pool", object{"kind": "mean", "name": vector})
		return
	}

	name, words := n.name(input+"_words"), max(c.Words, 1)
	embedding["name"], embedding["deviation"] = name, 0.001
	n.add("embedding", embedding)
	n.add("sequence_pool", object{"kind": "mean"})
	n.add("gaussian_noise", object{"deviation": rounded(wordNoise / math.Sqrt(words)), "name": vector})
	n.texts = append(n.texts, embeddedText{name, words})
}

// embeddedText is the name of an embedding layer, with the mean number of words that it reads.
type embeddedText struct {
	layer string
	words float64
}

// addsNoise reports whether texts get a layer of noise. Tensors are named by the numbers of their layers, so these must
// remain those of the start model, and those that the job's own groups match.
func (n *tableNet) addsNoise() bool {
	if n.Start.Weights != "" {
		return hasNoise(n.start)
	}
	return n.Defaults().RegularizesTexts && !n.Has("groups")
}

func hasNoise(s *job.Spec) bool {
	return s != nil && slices.ContainsFunc(s.Net.Model, func(l nn.Node) bool { return l.Kind == "gaussian_noise" })
}

// mayGroupWords reports whether the embeddings get groups, which need AdamW and would replace those of a pretrained model.
func (n *tableNet) mayGroupWords() bool {
	return n.addsNoise() && !n.Has("groups") && cmp.Or(n.Net.Optimizer.Kind, "adamw") == "adamw" && n.Auto.ImageEncoder == ""
}

// setWordGroups regularizes the embeddings. weightDecay is the optimizer's field.
func (n *tableNet) setWordGroups(targets []profile.Column, weightDecay any) {
	if len(n.texts) == 0 || !n.mayGroupWords() {
		return
	}

	variance := math.Inf(1)
	for _, t := range targets {
		variance = min(variance, gradientVariance(t))
	}
	decay, _ := weightDecay.(float64)
	if whole, ok := weightDecay.(int64); ok {
		decay = float64(whole)
	}
	decayFactor := rounded(wordDecay * min(decayedRows/float64(n.records), 1) / cmp.Or(decay, 1))

	var groups list
	for _, text := range n.texts {
		epsilon := wordEpsilon * variance / (text.words * math.Sqrt(text.words))
		groups = append(groups, object{"match": []string{text.layer + ".weight"}, "lr_factor": wordRate, "decay_factor": decayFactor, "epsilon": rounded(epsilon)})
	}
	n.Set("groups", groups)
	n.Because("groups", "a word learns in proportion to its rows and decays, so that the model does not memorize rare words")
}

// gradientVariance returns the usual variance of the gradient of the loss with respect to one output.
func gradientVariance(target profile.Column) float64 {
	outputs := float64(max(target.Distinct, 2))
	switch target.Task {
	case profile.Regression:
		return 2
	case profile.Multilabel: // the loss is the mean over the labels
		return 1 / (outputs * outputs)
	}
	return 1 / outputs
}

// rounded returns a number with two significant digits.
func rounded(v float64) float64 {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 2, 64), 64) // it parses what it has formatted
	return v
}
