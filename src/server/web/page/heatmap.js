// The accesses to ranges of slots over time. The canvas has one pixel for each cell, and the
// browser scales it.
import { color, h, patch } from "./dom.js";
import { clock, rate } from "./format.js";
import { muted, Panel } from "./parts.js";
import { Samples } from "./samples.js";

const SLOT_COUNT = 16384;
const COLUMNS_MIN = 60;
const STEPS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

const clamp = (index, count) => Math.min(Math.max(index, 0), count - 1);

// `stops` are colors as [red, green, blue] at equal distances from 0 to 1.
function shade(stops, heat) {
  const position = heat * (stops.length - 1);
  const index = Math.min(Math.floor(position), stops.length - 2);
  return stops[index].map((from, channel) => from + (stops[index + 1][channel] - from) * (position - index));
}

export class HeatMap {
  #samples = new Samples("SLOTS", ({ accesses }, index) => accesses[index]);
  #columns = []; // { time, rates }; `rates` is null for a time without sampling
  #rangeCount = 0;
  #selected = null; // { time, range }

  constructor() {
    this.panel = new Panel("Slots over time", { hint: "Recorded while somebody has this view open" });
    this.element = this.panel.element;
    this.canvas = h("canvas", { width: 1, height: 1 });
    this.cursor = h("div.cursor", { hidden: true });
    this.readout = h("span.readout");
    this.scale = h("span.scale.muted");
    this.times = h("div.times.muted");
    const area = h("div.area", {
      tabindex: 0, role: "img", "aria-label": "Heat map of the slots. The arrow keys select a cell.",
      onpointermove: (event) => this.#handlePointer(event), onpointerleave: () => this.#select(null),
      onkeydown: (event) => this.#handleKey(event), onblur: () => this.#select(null),
    }, this.canvas, this.cursor);
    const slots = h("div.slots.muted", [0, 4096, 8192, 12288, SLOT_COUNT - 1].map((slot) => h("span", slot)));
    this.panel.body.append(h("div.legend", this.readout, this.scale), h("div.heatmap", slots, area, this.times));
  }

  load() {
    return this.panel.load(async () => {
      await this.#samples.update();
      const { end, intervalMs } = this.#samples;
      const length = end === 0 ? 0 : Math.max(this.#samples.times().length, COLUMNS_MIN);
      this.#columns = Array.from({ length }, (_, index) => this.#column(end - (length - 1 - index) * intervalMs));
      this.#rangeCount = this.#columns.findLast(({ rates }) => rates)?.rates.length ?? 0;
      this.redraw();
      return this.#samples.gaps;
    });
  }

  #column(time) {
    const nodes = this.#samples.at(time);
    const seconds = this.#samples.intervalMs / 1000;
    const rates = nodes[0]?.map((_, range) => nodes.reduce((sum, counts) => sum + counts[range], 0) / seconds);
    return { time, rates: rates ?? null };
  }

  redraw() {
    if (this.#rangeCount === 0) return patch(this.readout, muted("The first column follows in a few seconds."));
    const stops = [0, 1, 2, 3].map((stop) => color(`heat-${stop}`).match(/[\d.]+/g).map(Number));
    const peak = Math.max(...this.#columns.map(({ rates }) => Math.max(0, ...(rates ?? []))));
    const image = new ImageData(this.#columns.length, this.#rangeCount);
    // The square root keeps the ordinary load visible beside one very hot range.
    this.#columns.forEach(({ rates }, x) => rates?.forEach((value, y) =>
      image.data.set([...shade(stops, Math.sqrt(value / (peak || 1))), 255], 4 * (y * image.width + x))));
    Object.assign(this.canvas, { width: image.width, height: image.height });
    this.canvas.getContext("2d").putImageData(image, 0, 0);
    patch(this.scale, "0", h("i"), `${rate(peak)}/s`);
    patch(this.times, [0, 0.5, 1].map((part) =>
      h("span", clock(this.#columns[Math.round(part * (image.width - 1))].time))));
    this.#select(this.#selected);
  }

  #hottest() {
    const { time, rates } = this.#columns.findLast((column) => column.rates);
    return { time, range: rates.indexOf(Math.max(...rates)) };
  }

  // Shows the value of a cell { time, range }, or that of the hottest of the newest cells.
  #select(cell) {
    if (this.#rangeCount === 0) return;
    this.#selected = this.#columns.some(({ time }) => time === cell?.time) ? cell : null;
    const { time, range } = this.#selected ?? this.#hottest();
    const x = this.#columns.findIndex((column) => column.time === time);
    const { rates } = this.#columns[x];
    const width = SLOT_COUNT / this.#rangeCount;
    patch(this.readout, `${this.#selected ? "Slots" : "Hottest: slots"} ${range * width}–${(range + 1) * width - 1} `,
      h("strong", rates ? `${rate(rates[range])} accesses/s` : "not sampled"), muted(` at ${clock(time)}`));
    this.cursor.hidden = this.#selected === null;
    Object.assign(this.cursor.style, {
      left: `${100 * x / this.#columns.length}%`, width: `${100 / this.#columns.length}%`,
      top: `${100 * range / this.#rangeCount}%`, height: `${100 / this.#rangeCount}%`,
    });
  }

  #selectAt(x, y) {
    this.#select({ time: this.#columns[clamp(x, this.#columns.length)].time, range: clamp(y, this.#rangeCount) });
  }

  #handlePointer({ clientX, clientY }) {
    if (this.#rangeCount === 0) return;
    const { left, top, width, height } = this.canvas.getBoundingClientRect();
    this.#selectAt(Math.floor((clientX - left) / width * this.#columns.length),
      Math.floor((clientY - top) / height * this.#rangeCount));
  }

  #handleKey(event) {
    if (!STEPS[event.key] || event.altKey || this.#rangeCount === 0) return;
    event.preventDefault();
    const [right, down] = STEPS[event.key];
    const { time, range } = this.#selected ?? this.#hottest();
    this.#selectAt(this.#columns.findIndex((column) => column.time === time) + right, range + down);
  }
}
