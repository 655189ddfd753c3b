// Numbers and times as text. Each function returns a dash for an unknown value.

const orDash = (format) => (value) => (Number.isFinite(value) ? format(value) : "–");
const WHOLE = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const short = (value) => `${value >= 100 ? Math.round(value) : Number(value.toPrecision(3))}`;
const two = (number) => `${number}`.padStart(2, "0");

const scaled = (base, units) => orDash((value) => {
  let unit = 0;
  for (; value >= base && unit < units.length - 1; unit++) value /= base;
  return short(value) + units[unit];
});

export const count = orDash((value) => WHOLE.format(value));
export const rate = scaled(1000, ["", "k", "M", "G"]);
export const size = scaled(1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]);
export const micros = scaled(1000, [" µs", " ms", " s"]);
export const percent = orDash((ratio) => `${Number((ratio * 100).toFixed(1))} %`);
export const score = (value) => `${value}`.replace("Infinity", "inf");
export const counted = (number, noun, plural = `${noun}s`) =>
  `${count(number)} ${number === 1 ? noun : plural}`;

export const duration = orDash((ms) => {
  const seconds = Math.floor(ms / 1000);
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (ms > 0 && seconds === 0) return `${Math.ceil(ms)} ms`;
  if (minutes === 0) return `${seconds} s`;
  if (hours === 0) return `${minutes} min`;
  return hours < 24 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
});

// Times are in the time zone of the browser.
export const clock = orDash((ms) => {
  const date = new Date(ms);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(":");
});

export const dateTime = orDash((ms) => {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return "–";
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} ${clock(ms)}`;
});

export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
