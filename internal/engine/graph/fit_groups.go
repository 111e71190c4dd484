package graph

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// groupSettings returns the optimizer fields that a parameter group may override.
func groupSettings() (fields []schema.Field) {
	const summary = "overrides the optimizer's field of the same name for this group"
	for _, name := range []string{"beta1", "beta2", "rho", "momentum"} {
		fields = append(fields, schema.Field{Name: name, Type: schema.TypeNumber, Summary: summary}.AtLeast(0).Under(1))
	}
	return append(fields, schema.Field{Name: "epsilon", Type: schema.TypeNumber, Summary: summary}.Over(0))
}

// fitGroups gives each trained parameter the update rule and the schedule of its parameter group. It must be called
// only if the rest of the job has no errors.
func (p trainingFitter) fitGroups() {
	type key struct {
		group *schema.Group
		net   *Network
	}
	first := map[key]*Param{}
	for j := range p.Params {
		prm, net := &p.Params[j], p.Network(j)
		if like := first[key{prm.group, net}]; like != nil {
			prm.rule, prm.schedule = like.rule, like.schedule
			continue
		} else if prm.Factor == 0 {
			continue
		}
		first[key{prm.group, net}] = prm
		path := p.Spec.Schedule.Path
		if g := prm.group; g != nil {
			prm.rule, prm.schedule, path = p.groupRule(g, net), p.groupSchedule(g), cmp.Or(g.Schedule.Path, path)
		}
		if _, m := p.Scheduled(j, 0, 1, 1); m > 0 && (net.Muon != nil || !optim.TakesMomentum(p.Rule(j))) {
			p.errs.Addf(path+".momentum", "this optimizer does not support a momentum schedule. Remove momentum from the schedule, or use "+
				"adam, adamw, or sgd or rmsprop with a momentum above 0")
			return
		}
	}
}

// groupRule returns the network's update rule with the overrides of group g applied. It returns nil if the group
// overrides no optimizer settings.
func (p trainingFitter) groupRule(g *schema.Group, net *Network) optim.Rule {
	if len(g.Optimizer) == 0 {
		return nil
	}
	kind, _ := schema.Lookup(Optimizers(), net.Optimizer, "optimizer", p.errs)
	var own Network
	own.Optimizer = schema.Node{Kind: kind.Name, Path: g.Path, Fields: map[string]any{}}
	maps.Copy(own.Optimizer.Fields, net.Optimizer.Fields)
	for _, name := range slices.Sorted(maps.Keys(g.Optimizer)) {
		named := func(f schema.Field) bool { return f.Name == name }
		if !slices.ContainsFunc(kind.Fields, named) || !slices.ContainsFunc(groupSettings(), named) || net.Muon != nil && name == "momentum" {
			p.errs.Addf(g.Path+"."+name, "a group cannot override this setting with the optimizer %s; remove it from the group, or change the optimizer", kind.Name)
			return nil
		}
		own.Optimizer.Fields[name] = g.Optimizer[name]
	}
	own.fitOptimizer(p.errs)
	if own.Rule != nil && len(own.Rule.Slots()) > len(net.Rule.Slots()) {
		p.errs.Addf(g.Path+".momentum", "a parameter group can have a momentum only if the optimizer has one. Set momentum on the "+
			"optimizer, and put the other parameters in a group with momentum: 0")
	}
	return own.Rule
}

// groupSchedule returns the learning rate schedule of a parameter group, or nil if the group follows the job's
// schedule.
func (p trainingFitter) groupSchedule(g *schema.Group) schedule {
	switch g.Schedule.Kind {
	case "":
	case "plateau":
		p.errs.Addf(g.Path+".schedule", "a parameter group cannot have a plateau schedule; make plateau the schedule of the whole job instead")
	default:
		return p.fitSchedule(g.Schedule)
	}
	return nil
}

// Scheduled returns the learning rate factor and the momentum for parameter j in update t, out of the given total
// number of updates. jobFactor is the factor of the job's schedule, which applies unless the parameter's group has its
// own schedule. The momentum is 0 unless the schedule sets it.
func (p *Plan) Scheduled(j, t, total int, jobFactor float64) (factor, momentum float64) {
	if own := p.Params[j].schedule; own != nil {
		return own.Factor(t, total), momentumOf(own, t, total)
	}
	return jobFactor, momentumOf(p.Sched, t, total)
}
