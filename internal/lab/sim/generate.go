package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// Generate draws the history of a seed, with two to five features and up to two kinds of fault. Most features are left
// out, because the rest then meet more often. The features named in with are always drawn, and get most of the lines.
// Of two that exclude each other, the first is drawn.
func Generate(seed uint64, with ...string) History {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), words: map[string][]string{}, next: map[string][]string{}, forms: map[string]string{}}
	drawn := withNeeds(g.drawFeatures(with))
	stressed := withNeeds(with)
	for _, f := range drawn {
		g.add(f, slices.Contains(stressed, f), drawn)
	}
	g.words["victim"] = append(g.words["victim"], g.words["process"]...)
	for _, name := range slices.Sorted(maps.Keys(g.words)) { // with fewer words, lines more often meet the same thing
		if words := g.words[name]; len(words) > 2 && g.IntN(2) == 0 && !strings.HasPrefix(name, "steps-") {
			g.words[name] = []string{words[0], g.pick(words), g.pick(words)}
		}
	}
	for n := 30 + g.IntN(21); len(g.lines) < n; {
		if g.IntN(3) == 0 {
			g.episode()
		} else {
			g.act(g.pick(g.verbs))
		}
	}
	return append(g.settings, g.lines...)
}

type generator struct {
	*rand.Rand
	words      map[string][]string
	next       map[string][]string // by verb or situation
	forms      map[string]string   // by verb or situation
	verbs      []string            // each as often as its weight says
	situations []string
	traps      []string // the verbs that aim at a step

	focus           map[string]string // the words of the present episode
	marks           int
	settings, lines History
}

func (g *generator) pick(words []string) string { return words[g.IntN(len(words))] }

func (g *generator) drawFeatures(with []string) []string {
	names := []string{basics.name}
	fits := func(name string) bool { return conflict(withNeeds(append(slices.Clone(names), name))) == nil }
	for _, name := range with {
		if fits(name) {
			names = append(names, name)
		}
	}
	left := map[bool]int{false: 2 + g.IntN(4), true: g.IntN(3)}
	for _, f := range withNeeds(with) {
		left[f.fault]--
	}
	for _, f := range features {
		if f.usual && g.IntN(6) > 0 {
			names = append(names, f.name)
		}
	}
	calm := g.IntN(15) == 0 // so that some histories have a twin
	candidates := filter(features, func(f *feature) bool { return f.often && g.IntN(4) == 0 })
	for _, i := range g.Perm(len(features)) {
		candidates = append(candidates, features[i])
	}
	for _, f := range candidates {
		if !slices.Contains(names, f.name) && !f.usual && left[f.fault] > 0 && (!calm || isQuiet(f) && f != &topics) && fits(f.name) {
			left[f.fault]--
			names = append(names, f.name)
		}
	}
	return names
}

// add draws a feature's settings, and learns its lines.
func (g *generator) add(f *feature, stressed bool, drawn []*feature) {
	times := map[bool]int{false: 1, true: 3}[stressed]
	for _, name := range slices.Sorted(maps.Keys(f.settings)) {
		values := strings.Fields(f.settings[name])
		value := g.pick(values)
		if stressed && value == values[0] {
			value = g.pick(values)
		}
		if value != values[0] {
			g.settings = append(g.settings, line{"set", name + "=" + value})
		}
	}
	for name, words := range f.words {
		g.words[name] = append(g.words[name], strings.Fields(words)...)
	}
	for name, verbs := range f.next {
		g.next[name] = append(g.next[name], slices.Repeat(strings.Fields(verbs), times)...)
	}
	for _, o := range f.ops {
		g.forms[o.verb()] = o.form
		g.verbs = append(g.verbs, slices.Repeat([]string{o.verb()}, o.weight*times)...)
		if strings.Contains(o.form, "{step}") {
			g.traps = append(g.traps, slices.Repeat([]string{o.verb()}, times)...)
		}
	}
	for _, s := range f.situations {
		if s.needs == "" || slices.ContainsFunc(drawn, func(f *feature) bool { return f.name == s.needs }) {
			g.forms[s.name] = s.lines
			g.situations = append(g.situations, slices.Repeat([]string{s.name}, times)...)
		}
	}
}

// episode brings one aggregate into a situation, and aims some lines at it. Chance alone would rarely hit a state that
// lasts a second.
func (g *generator) episode() {
	g.focus = map[string]string{}
	for _, name := range []string{"recipient", "type", "agg", "outbox", "order", "subscriber", "schedule"} {
		if words := g.words[name]; len(words) > 0 {
			g.focus[name] = g.pick(words)
		}
	}
	emit, consumer := "write {new} to="+g.focus["recipient"], g.focus["recipient"]
	if consumer == "all" {
		emit = "publish {new}"
		consumer = "report"
	}
	g.focus["emit"] = emit + " type={|||renamed} tenant={tenant} agg=" + g.focus["agg"] + " in=" + g.focus["outbox"]
	g.focus["consumer"] = consumer
	g.focus["subscription"] = consumer
	g.focus["process"] = g.pick([]string{"handler1", "handler1", g.processOf("relay")})

	first := len(g.lines)
	g.enter(g.pick(g.situations), 1+g.IntN(3))
	g.write("wait {moment}")
	for _, l := range g.lines[first:] { // or the rest of the history would meet a dead mesh
		if slices.Contains([]string{"stop", "kill", "crash"}, l.verb()) && l.target() != "operator" && g.IntN(4) > 0 {
			g.write("start " + l.target())
		}
	}
	g.focus = nil
}

// enter writes a situation's lines, with some actions in place of its dots or at its end.
func (g *generator) enter(situation string, actions int) {
	before, after, _ := strings.Cut(g.forms[situation], "...")
	g.setTrap(situation)
	g.write(before)
	if after != "" { // such a state lasts
		actions++
	}
	for state := situation; actions > 0; actions-- {
		verb := g.pick(g.verbs)
		if next := filter(g.next[state], func(verb string) bool { return g.forms[verb] != "" }); len(next) > 0 && g.IntN(5) > 0 {
			verb = g.pick(next)
		}
		if slices.Contains(g.situations, verb) {
			g.enter(verb, actions-1)
			break
		}
		g.setTrap(verb)
		g.act(verb)
		if len(g.next[verb]) > 0 && g.IntN(4) > 0 {
			state = verb
			actions += g.IntN(2)
		}
	}
	g.write(after)
}

// setTrap may aim a fault at one of the steps that a verb or situation sets off.
func (g *generator) setTrap(name string) {
	if steps := g.words["steps-"+name]; len(steps) > 0 && len(g.traps) > 0 && g.IntN(3) > 0 {
		role, request, _ := strings.Cut(g.pick(steps), ":")
		g.write(strings.Replace(g.forms[g.pick(g.traps)], "{step}", g.processOf(role)+" request="+request, 1))
	}
}

// processOf returns the first process of a role that works for the episode's outbox.
func (g *generator) processOf(role string) string {
	switch role {
	case "operator":
		return role
	case "relay", "admin":
		return role + "-" + strings.Replace(g.focus["outbox"], "_", "alpha", 1) + "1"
	}
	return role + "1"
}

func (g *generator) act(verb string) {
	g.write(strings.Replace(g.forms[verb], "{step}", "{victim} request={request}", 1))
	if g.IntN(4) == 0 {
		g.write("wait {moment}")
	}
}

var placeholder = regexp.MustCompile(`\{[^}]*\}`)

// write adds the lines of some forms, which semicolons separate. It leaves out a form that needs a mark before there is one.
func (g *generator) write(forms string) {
	for form := range strings.SplitSeq(strings.ReplaceAll(forms, "{emit}", g.focus["emit"]), ";") {
		if strings.TrimSpace(form) == "" || strings.Contains(form, "{mark}") && g.marks == 0 {
			continue
		}
		l := withLastArguments(strings.Fields(placeholder.ReplaceAllStringFunc(form, g.fill)))
		if l.verb() == "set" {
			g.settings = append(g.settings, l)
		} else {
			g.lines = append(g.lines, l)
		}
	}
}

func (g *generator) fill(placeholder string) string {
	name := strings.Trim(placeholder, "{}")
	words := g.words[name]
	switch {
	case name == "new":
		g.marks++
		mark := fmt.Sprint("m", g.marks)
		g.words["mark"] = append(g.words["mark"], mark)
		if g.focus != nil && g.focus["mark"] == "" {
			g.focus["mark"] = mark
		}
		return mark
	case name == "last":
		return fmt.Sprint("m", g.marks)
	case strings.Contains(name, "|"):
		words = strings.Split(name, "|")
	case g.focus[name] != "" && (len(words) == 0 || g.IntN(8) > 0):
		words = []string{g.focus[name]}
	case len(words) == 0:
		return ""
	}
	return g.pick(words)
}

// withLastArguments drops the arguments that have no value, written as nothing or _, or that a later one replaces.
func withLastArguments(words []string) (l line) {
	for i, word := range words {
		name, value, isArgument := strings.Cut(word, "=")
		replaced := slices.ContainsFunc(words[i+1:], func(later string) bool { return strings.HasPrefix(later, name+"=") })
		if !isArgument || value != "" && value != "_" && !replaced {
			l = append(l, word)
		}
	}
	return l
}
