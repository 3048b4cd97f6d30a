package main

import (
	"fmt"
	"html"
	"image/color"
	"math"
	"regexp"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// A curve is one way of sending an event, at several settings.
type curve struct {
	label, setting, kind string
	settings             []string
	color                color.Color
	shape                draw.GlyphDrawer // tells curves apart without their colours
}

var curves = []curve{
	{"Publish", "--gather", "topic", []string{"off", "10ms", "40ms", "100ms"}, color.RGBA{R: 0, G: 90, B: 181, A: 255}, draw.CircleGlyph{}},
	{"Write", "--gather", "once", []string{"off", "10ms", "40ms"}, color.RGBA{R: 0, G: 120, B: 84, A: 255}, draw.PyramidGlyph{}},
	{"River", "fetch cooldown", "river", []string{"1ms", "10ms", "40ms", "100ms"}, color.RGBA{R: 190, G: 70, B: 0, A: 255}, draw.BoxGlyph{}},
}

// contender returns life's name for a point.
func (c curve) contender(setting string) string { return c.kind + "@" + setting }

func spaced(setting string) string { return numberAndUnit.ReplaceAllString(setting, "$1 $2") }

var numberAndUnit = regexp.MustCompile(`^(\d+)(m?s)$`)

func (r *report) points(c curve) (points plotter.XYs) {
	for _, setting := range c.settings {
		f := r.of("chart", c.contender(setting))
		points = append(points, plotter.XY{X: f.P50, Y: f.LibraryCPU})
	}
	return points
}

// chart returns the chart as Markdown.
func (r *report) chart() string { return fmt.Sprintf("![%s](../pictures/cost.svg)", r.describeChart()) }

// describeChart has all points, for readers who do not see the chart.
func (r *report) describeChart() string {
	text := "Chart of the library's CPU time for an event against median latency."
	for _, c := range curves {
		var points []string
		for i, p := range r.points(c) {
			points = append(points, fmt.Sprintf("%s, %s µs at %s ms", c.settings[i], whole(p.Y), tenths(p.X)))
		}
		text += fmt.Sprintf(" %s by %s: %s.", c.label, c.setting, strings.Join(points, "; "))
	}
	return text
}

// drawChart returns an SVG that is narrow enough for a phone. Its white background keeps it readable on a dark page.
func (r *report) drawChart() (string, error) {
	river := r.of("chart", "river@10ms")
	p := plot.New()
	p.Title.Text = fmt.Sprintf("CPU time against latency, at %s events a second\n%s; lower left is better", whole(river.Rate), river.runs())
	p.Title.Padding = 8
	p.Y.Label.Text = "The library's CPU time for an event, µs"
	p.Y.Label.Padding = 4
	sans := font.Font{Typeface: "Liberation", Variant: "Sans", Size: 12}
	for _, style := range []*draw.TextStyle{&p.Title.TextStyle, &p.X.Label.TextStyle, &p.Y.Label.TextStyle, &p.X.Tick.Label, &p.Y.Tick.Label, &p.Legend.TextStyle} {
		style.Font = sans
	}
	grid := plotter.NewGrid()
	grid.Vertical.Color = color.Gray{Y: 200}
	grid.Horizontal.Color = grid.Vertical.Color
	p.Add(grid)
	labels := pointLabels{style: p.Legend.TextStyle}
	legend := p.Legend
	for _, c := range curves {
		points := r.points(c)
		line, marks, err := plotter.NewLinePoints(points)
		if err != nil {
			return "", err
		}
		line.Color, line.Width = c.color, 1.2
		marks.GlyphStyle = draw.GlyphStyle{Color: c.color, Radius: 4, Shape: c.shape}
		p.Add(line, marks)
		legend.Add(c.label+", by "+c.setting, line, marks)
		labels.add(c, points)
	}
	p.Add(labels)
	scaleAxes(p)

	const width, height, margin, footer = 360, 430, 8, 72
	svg := vgsvg.New(width, height)
	page := draw.New(svg)
	page.SetColor(color.White)
	page.Fill(page.Rectangle.Path())
	p.Draw(draw.Crop(page, margin, -2*margin, margin+footer, -margin))
	// As the axis's own label, this would take half its width from the plot.
	page.FillText(p.X.Label.TextStyle, vg.Point{X: width * 0.58, Y: footer - margin}, "Median latency, ms (logarithmic)")
	legend.Left, legend.Padding = true, 2
	legend.Draw(draw.Crop(page, width/6, 0, margin, 0))
	var text strings.Builder
	if _, err := svg.WriteTo(&text); err != nil {
		return "", err
	}
	return strings.NewReplacer(
		"font-family:Liberation Sans", "font-family:Liberation Sans,Arial,Helvetica,sans-serif", // few browsers have the first
		`xlink">`, `xlink" role="img">`+"\n<title>"+html.EscapeString(r.describeChart())+"</title>",
	).Replace(text.String()), nil
}

// scaleAxes leaves room for labels, starts CPU time at zero, and puts ticks at round numbers.
func scaleAxes(p *plot.Plot) {
	p.X.Scale = plot.LogScale{}
	p.X.Min, p.X.Max = max(p.X.Min/1.7, 0.01), p.X.Max*1.7
	p.Y.Min, p.Y.Max = min(p.Y.Min, 0), p.Y.Max*1.1
	p.X.Tick.Marker = ticks(p.X.Min, p.X.Max)
	step := 100.0
	for _, round := range ticks(100, math.MaxInt32) {
		step = round.Value
		if p.Y.Max/step < 9 {
			break
		}
	}
	var even plot.ConstantTicks
	for v := 0.0; v <= p.Y.Max; v += step {
		even = append(even, plot.Tick{Value: v, Label: whole(v) + "  "})
	}
	p.Y.Tick.Marker = even
}

// ticks returns 1, 2 and 5 times each power of ten, within a range.
func ticks(from, to float64) (all plot.ConstantTicks) {
	for exponent := -2; math.Pow10(exponent) <= to; exponent++ {
		power := math.Pow10(exponent)
		for _, v := range []float64{power, 2 * power, 5 * power} {
			if v >= from && v <= to {
				all = append(all, plot.Tick{Value: v, Label: fmt.Sprint(v)})
			}
		}
	}
	return all
}
