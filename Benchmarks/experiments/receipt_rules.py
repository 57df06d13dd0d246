"""The alternative to a VLM on receipts: OCR, then regular expressions. Needs rapidocr.

The rules were written for 40 training images of SROIE.
"""

import functools
import re

MONTHS = "JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC"
DATE = re.compile(
    r"20\d\d[/-]\d\d[/-]\d\d|[0-3]?\d([/-])[0-3]?\d\1(20)?[0-2]\d|\d\d\.\d\d\.20\d\d"
    rf"|[0-3]?\d[ /-]?({MONTHS})[ /-]?(20)?\d\d"
)
AMOUNT = re.compile(r"\d[\d,]*\.\d\d(?!\d)")
COMPANY = re.compile(r"SDN|BHD|S/B|ENTERPRISE|TRADING|RESTORAN|RESTAURANT|PERNIAGAAN|COMPANY|SHOP")
TOTAL = re.compile(r"TOTAL|AMOUNT|\bDUE|\bNETT?\b|ROUND.* [1-9]")
OTHER_SUM = re.compile(r"SUB|EXCL|QTY|ITEM|SAVING|DISC|TOTAL (GST|TAX)|INCLUDE[DS]|TENDER|PAID")
PAYMENT = re.compile(r"\bCHANGE|SUMMARY")


@functools.cache
def engine():
    from rapidocr import RapidOCR

    return RapidOCR(params={"Global.use_cls": False})


def read_lines(path):
    """The text from top to bottom. Boxes at the same height make one line."""
    found, rows = engine()(str(path)), []
    boxes = zip(found.boxes, found.txts, strict=True) if found.txts else []
    for box, text in sorted(boxes, key=lambda pair: pair[0][:, 1].mean()):
        middle, height = box[:, 1].mean(), box[3, 1] - box[0, 1]
        if not rows or middle - rows[-1][0] > height / 2:
            rows.append((middle, []))
        rows[-1][1].append((box[0, 0], text))
    return [" ".join(text for _, text in sorted(parts)) for _, parts in rows]


def total(lines):
    """The last total before the change or the summary of taxes; otherwise a subtotal or payment."""
    found = ""
    for line in lines:
        if found and PAYMENT.search(line):
            break
        if TOTAL.search(line) and not OTHER_SUM.search(line) and (amounts := AMOUNT.findall(line)):
            found = amounts[-1]
    others = AMOUNT.findall(" ".join(line for line in lines if re.search("TOTAL|CASH", line)))
    return found or next(iter(others), "")


def fields(lines):
    lines = [line.upper() for line in lines]
    company = next(filter(COMPANY.search, lines[:8]), lines[0] if lines else "")
    date = DATE.search("\n".join(lines))
    return {
        "company": re.sub(r"(?<=BHD|S/B).{2,}|\(?\b\d{5,}-?\w\)?", "", company).strip(),
        "date": date[0] if date else "",
        "total": total(lines),
    }
