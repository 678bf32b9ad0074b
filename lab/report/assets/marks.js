// The symbols for events on a server. Their shapes differ, so they do not depend on colour.

// markOffset is a symbol's distance above (-) or below (+) the server's line, in pixels. The line
// is 14 pixels thick for a leader, and 7 for other servers.
lab.markOffset = {
  propose: -13,
  commit: -13,
  apply: -13,
  vote: -13,
  serve: -16,
  sync: -15,
  fsync: 11,
  cut: 14,
  crash: 0,
  restart: 0,
  member: 17,
  slowDisk: 17,
  clock: 17,
  pause: 17,
  reject: 17,
};

// Each draws at x, y in the current colours.
lab.glyphs = {
  propose(c, x, y) {
    c.beginPath();
    c.moveTo(x, y - 5);
    c.lineTo(x + 4, y);
    c.lineTo(x, y + 5);
    c.lineTo(x - 4, y);
    c.closePath();
    c.stroke();
  },
  commit(c, x, y) {
    c.beginPath();
    c.arc(x, y, 3.6, 0, 7);
    c.fill();
  },
  apply(c, x, y) {
    c.beginPath();
    c.arc(x, y, 3.2, 0, 7);
    c.stroke();
  },
  vote(c, x, y) {
    c.strokeRect(x - 3.5, y - 3.5, 7, 7);
    c.beginPath();
    c.moveTo(x - 2, y);
    c.lineTo(x - 0.5, y + 2);
    c.lineTo(x + 2.5, y - 2);
    c.stroke();
  },
  serve(c, x, y) {
    c.beginPath();
    c.moveTo(x, y + 9);
    c.lineTo(x, y - 5);
    c.stroke();
    c.beginPath();
    c.moveTo(x, y - 6);
    c.lineTo(x + 9, y - 2.5);
    c.lineTo(x, y + 1);
    c.closePath();
    c.fill();
  },
  cut(c, x, y) {
    c.lineWidth *= 1.6;
    c.beginPath();
    c.moveTo(x - 4, y - 4);
    c.lineTo(x + 4, y + 4);
    c.moveTo(x + 4, y - 4);
    c.lineTo(x - 4, y + 4);
    c.stroke();
    c.strokeRect(x - 6, y - 6, 12, 12);
  },
  crash(c, x, y, width = 3.5) {
    c.lineWidth = width;
    c.beginPath();
    c.moveTo(x - 8, y - 8);
    c.lineTo(x + 8, y + 8);
    c.moveTo(x + 8, y - 8);
    c.lineTo(x - 8, y + 8);
    c.stroke();
  },
  restart(c, x, y) {
    c.beginPath();
    c.moveTo(x - 3, y - 8);
    c.lineTo(x + 9, y);
    c.lineTo(x - 3, y + 8);
    c.closePath();
    c.fill();
  },
  stale(c, x, y) {
    c.beginPath();
    c.moveTo(x, y - 5.5);
    c.lineTo(x + 5.5, y + 4);
    c.lineTo(x - 5.5, y + 4);
    c.closePath();
    c.stroke();
    c.fillRect(x - 0.8, y - 2.5, 1.6, 3.5);
    c.fillRect(x - 0.8, y + 1.8, 1.6, 1.4);
  },
  ack(c, x, y) {
    c.lineWidth = 1.6;
    c.beginPath();
    c.moveTo(x - 4, y);
    c.lineTo(x - 1, y + 3);
    c.lineTo(x + 4, y - 3.5);
    c.stroke();
  },
  fail(c, x, y) {
    c.lineWidth = 1.8;
    c.beginPath();
    c.moveTo(x - 3.5, y - 3.5);
    c.lineTo(x + 3.5, y + 3.5);
    c.moveTo(x + 3.5, y - 3.5);
    c.lineTo(x - 3.5, y + 3.5);
    c.stroke();
  },
};

// drawCutLink draws a dotted red line, or for an isolated server a band that covers its line.
lab.drawCutLink = (c, theme, x0, x1, y, isolated) => {
  c.save();
  c.beginPath();
  if (isolated) {
    c.rect(x0, y - 11, x1 - x0, 22);
    c.fillStyle = theme.panel;
    c.globalAlpha = 0.75;
    c.fill();
    c.fillStyle = theme.alarm;
    c.globalAlpha = 0.22;
    c.fill();
    c.globalAlpha = 1;
  } else {
    c.moveTo(x0, y);
    c.lineTo(x1, y);
  }
  c.strokeStyle = theme.alarm;
  c.lineWidth = 2;
  c.setLineDash([2, 3]);
  c.stroke();
  c.restore();
};

// drawBadge draws a text in a box. It marks rare events.
lab.drawBadge = (c, theme, text, x, y) => {
  c.font = `10px ${theme.font}`;
  const width = c.measureText(text).width + 8;
  c.fillStyle = theme.background;
  c.strokeStyle = theme.text;
  c.lineWidth = 1;
  c.beginPath();
  c.roundRect(x - width / 2, y - 7, width, 14, 3);
  c.fill();
  c.stroke();
  c.fillStyle = theme.text;
  c.textAlign = "center";
  c.textBaseline = "middle";
  c.fillText(text, x, y + 0.5);
  return width;
};

// Labels writes texts into a panel so that they cover neither each other nor a symbol. A place is
// the middle of a text.
lab.Labels = class {
  static height = 13;

  // left and right are the edges of the panel.
  constructor(ctx, theme, left, right) {
    Object.assign(this, {ctx, theme, left, right});
    this.font = `11px ${theme.font}`;
    this.boxes = [];
  }

  width(text) {
    this.ctx.font = this.font;
    return this.ctx.measureText(text).width + 4;
  }

  // reserve keeps later labels out of a box.
  reserve(x, y, width, height, text = "") {
    this.boxes.push({x, y, width, height, text});
  }

  isFree({x, y}, width) {
    if (x - width / 2 < this.left || x + width / 2 > this.right) return false;
    const overlaps = (box) =>
      Math.abs(box.x - x) < (box.width + width) / 2 + 4 &&
      Math.abs(box.y - y) < (box.height + lab.Labels.height) / 2;
    return !this.boxes.some(overlaps);
  }

  // isNear reports whether a text has already been written near a place.
  isNear(text, {x, y}) {
    return this.boxes.some((box) => box.text === text && Math.hypot(box.x - x, box.y - y) < 70);
  }

  // draw writes a text at the first free place, and reports whether there was one.
  draw(text, places, colour = this.theme.text) {
    const c = this.ctx,
      width = this.width(text),
      height = lab.Labels.height,
      place = places.find((p) => this.isFree(p, width));
    if (!place) return false;
    c.fillStyle = this.theme.panel;
    c.fillRect(place.x - width / 2, place.y - height / 2, width, height);
    c.fillStyle = colour;
    c.font = this.font;
    c.textAlign = "center";
    c.textBaseline = "middle";
    c.fillText(text, place.x, place.y + 0.5);
    this.reserve(place.x, place.y, width, height, text);
    return true;
  }
};
