#include "pages.h"

// clang takes #embed in every version of C, and warns that only C23 has it.
#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char chart_js[] = {
#embed "files/chart.js"
};
static const unsigned char dom_js[] = {
#embed "files/dom.js"
};
static const unsigned char dygraph_LICENSE_txt[] = {
#embed "files/dygraph.LICENSE.txt"
};
static const unsigned char dygraph_min_js[] = {
#embed "files/dygraph.min.js"
};
static const unsigned char examples_js[] = {
#embed "files/examples.js"
};
static const unsigned char history_js[] = {
#embed "files/history.js"
};
static const unsigned char icon_svg[] = {
#embed "files/icon.svg"
};
static const unsigned char index_html[] = {
#embed "files/index.html"
};
static const unsigned char learning_js[] = {
#embed "files/learning.js"
};
static const unsigned char page_css[] = {
#embed "files/page.css"
};
static const unsigned char page_js[] = {
#embed "files/page.js"
};
static const unsigned char review_html[] = {
#embed "files/review.html"
};
static const unsigned char review_js[] = {
#embed "files/review.js"
};
static const unsigned char run_js[] = {
#embed "files/run.js"
};
static const unsigned char server_js[] = {
#embed "files/server.js"
};
static const unsigned char teach_html[] = {
#embed "files/teach.html"
};
static const unsigned char teach_js[] = {
#embed "files/teach.js"
};
static const unsigned char words_js[] = {
#embed "files/words.js"
};
static const unsigned char workers_js[] = {
#embed "files/workers.js"
};

#define PAGE(name, bytes) {name, bytes, sizeof bytes}

static const struct comd_page pages[] = {
    PAGE("chart.js", chart_js),
    PAGE("dom.js", dom_js),
    PAGE("dygraph.LICENSE.txt", dygraph_LICENSE_txt),
    PAGE("dygraph.min.js", dygraph_min_js),
    PAGE("examples.js", examples_js),
    PAGE("history.js", history_js),
    PAGE("icon.svg", icon_svg),
    PAGE("index.html", index_html),
    PAGE("learning.js", learning_js),
    PAGE("page.css", page_css),
    PAGE("page.js", page_js),
    PAGE("review.html", review_html),
    PAGE("review.js", review_js),
    PAGE("run.js", run_js),
    PAGE("server.js", server_js),
    PAGE("teach.html", teach_html),
    PAGE("teach.js", teach_js),
    PAGE("words.js", words_js),
    PAGE("workers.js", workers_js),
};

const struct comd_page *comd_page_at(size_t place) {
  return place < sizeof pages / sizeof pages[0] ? &pages[place] : NULL;
}
