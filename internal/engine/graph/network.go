package graph

import "github.com/lockstep-ml/lockstep/internal/engine/optim"

// Network is a range of nodes that are computed together. It is either the job's model, or an additional network of its
// recipe, such as a GAN's discriminator. Its trained parameters are contiguous in the flat parameter array.
type Network struct {
	NetworkSpec
	InputValue int // the index of the network's first input in Plan.Values
	From, To   int // the network's nodes are Plan.Nodes[From:To]
	Output     int // the index of the network's first output in Plan.Values
	Logits     int // Logits is the index in Plan.Values of the tensor that the loss reads for the network's first output.
	Begin, End int // the range of its trained parameters in the flat parameter array
	// Rule is the optimizer's update rule, such as Adam. If the network uses Muon, Rule updates only the parameters
	// that Muon does not orthogonalize, and its first state arrays are the ones that Muon needs.
	Rule     optim.Rule
	Muon     *optim.Muon // nil unless the optimizer is muon
	Training training
}

// Runs returns the largest number of forward passes that the network makes in a step.
func (n *Network) Runs() int { return max(n.Passes, 1) }

// Prefix returns the prefix of the names of the network's tensors. It is empty for the model.
func (n *Network) Prefix() string {
	if n.Name == "" {
		return ""
	}
	return n.Name + "."
}

// Judged returns the network whose output the loss reads. That is the last network: the discriminator of a GAN, and
// usually the model itself.
func (p *Plan) Judged() *Network { return &p.Nets[len(p.Nets)-1] }

// Network returns the network that parameter j belongs to.
func (p *Plan) Network(j int) *Network { return &p.Nets[p.Nodes[p.Params[j].Node].Net] }

// Rule returns the update rule of parameter j.
func (p *Plan) Rule(j int) optim.Rule {
	if p.Params[j].Matrices > 0 {
		return p.Network(j).Muon
	}
	if own := p.Params[j].rule; own != nil {
		return own
	}
	return p.Network(j).Rule
}

// Rate returns the learning rate of parameter j, given the current factor of the schedule.
func (p *Plan) Rate(j int, factor float64) float64 {
	net, prm := p.Network(j), &p.Params[j]
	if net.Muon != nil && prm.Matrices == 0 {
		factor *= net.Muon.OthersFactor
	}
	return net.Training.LR * factor * prm.Factor
}
