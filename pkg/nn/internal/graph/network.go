package graph

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"

// Network is a run of nodes that are computed together: the model of the job, or
// another network of its recipe. Its parameters are adjacent in the flat buffers.
type Network struct {
	NetworkSpec
	InputValue int         // the first value that it reads
	From, To   int         // its nodes
	Output     int         // the value that it returns: its first output
	Logits     int         // the value that the loss of that output reads
	Begin, End int         // range of its trained parameters in the flat buffers
	Rule       optim.Rule  // of the parameters without Matrices; its slots begin with those of Muon
	Muon       *optim.Muon // may be nil
	Training   training
}

// Runs returns how often the network is applied in a step.
func (n *Network) Runs() int { return max(n.Passes, 1) }

// Prefix returns what the names of its tensors begin with.
func (n *Network) Prefix() string {
	if n.Name == "" {
		return ""
	}
	return n.Name + "."
}

// Judged returns the network whose output the loss reads.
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

// Rate returns the learning rate of parameter j for a factor of the schedule.
func (p *Plan) Rate(j int, factor float64) float64 {
	net, prm := p.Network(j), &p.Params[j]
	if net.Muon != nil && prm.Matrices == 0 {
		factor *= net.Muon.OthersFactor
	}
	return net.Training.LR * factor * prm.Factor
}
