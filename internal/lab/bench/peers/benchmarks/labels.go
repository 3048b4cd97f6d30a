package main

import (
	"image/color"
	"math"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// pointLabels writes each point's setting where it covers least of the lines, the points and the other labels.
type pointLabels struct {
	style  draw.TextStyle
	curves []curve
	points []plotter.XYs
}

func (l *pointLabels) add(c curve, points plotter.XYs) {
	l.curves = append(l.curves, c)
	l.points = append(l.points, points)
}

func (l pointLabels) Plot(c draw.Canvas, p *plot.Plot) {
	x, y := p.Transforms(&c)
	place := func(point plotter.XY) vg.Point { return vg.Point{X: x(point.X), Y: y(point.Y)} }
	var taken []vg.Rectangle
	for _, points := range l.points {
		for i, point := range points {
			from, to := place(points[max(i-1, 0)]), place(point)
			taken = append(taken, around(to, vg.Point{X: 12, Y: 12}))
			for step := range 20 {
				taken = append(taken, around(from.Add(to.Sub(from).Scale(vg.Length(step)/20)), vg.Point{X: 3, Y: 3}))
			}
		}
	}
	var labels []label
	for i, curve := range l.curves {
		for j, point := range l.points[i] {
			text := spaced(curve.settings[j])
			size := vg.Point{X: l.style.Width(text) * 1.15, Y: l.style.Font.Size} // a browser's font may be wider
			labels = append(labels, label{text: text, color: curve.color, point: place(point), size: size})
		}
	}
	boxes := make([]vg.Rectangle, len(labels))
	for range 3 { // in later rounds, a label also avoids those after it
		for i, label := range labels {
			others := slices.Concat(taken, boxes[:i], boxes[i+1:])
			labels[i].center = freest(label.point, label.size, c.Rectangle, others)
			boxes[i] = around(labels[i].center, label.size)
		}
	}
	style := l.style
	style.XAlign, style.YAlign = draw.XCenter, draw.YCenter
	for _, label := range labels {
		style.Color = label.color
		c.FillText(style, label.center, label.text)
	}
}

type label struct {
	text                string
	color               color.Color
	point, size, center vg.Point
}

// freest returns the center of the best of eight places beside a point.
func freest(point, size vg.Point, within vg.Rectangle, taken []vg.Rectangle) (best vg.Point) {
	least := vg.Length(math.Inf(1))
	for _, side := range [][2]vg.Length{{0, 1}, {0, -1}, {1, 0}, {-1, 0}, {.8, .8}, {-.8, -.8}, {.8, -.8}, {-.8, .8}} {
		center := point.Add(vg.Point{X: side[0] * (size.X/2 + 6), Y: side[1] * (size.Y/2 + 8)})
		box := around(center, size)
		covered := size.X*size.Y - overlap(box, within)
		for _, other := range taken {
			covered += overlap(box, other)
		}
		if covered < least-0.1 {
			best, least = center, covered
		}
	}
	return best
}

func around(center, size vg.Point) vg.Rectangle {
	return vg.Rectangle{Min: center.Sub(size.Scale(0.5)), Max: center.Add(size.Scale(0.5))}
}

func overlap(a, b vg.Rectangle) vg.Length {
	width := min(a.Max.X, b.Max.X) - max(a.Min.X, b.Min.X)
	height := min(a.Max.Y, b.Max.Y) - max(a.Min.Y, b.Min.Y)
	return max(width, 0) * max(height, 0)
}
