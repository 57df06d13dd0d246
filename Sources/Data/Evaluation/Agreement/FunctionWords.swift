/// The word lists of one language, in the notation of `Vocabulary`. They are in lower case, and
/// German has "ss" for "ß", as after `folded`.
struct FunctionWords {
  var roles: KeyValuePairs<Term.Role, String>
  /// They help to recognize the language of a question.
  var interrogatives: String
  var lightVerbs: String
  /// The modifiers that are no `Concept`.
  var adjectives: String
  /// Each entry is one more than the one before it, unless "=" gives its value.
  var numbers: String
}

extension FunctionWords {
  init(_ language: Language) {
    switch language {
    case .english: self = .english
    case .german: self = .german
    case .french: self = .french
    case .spanish: self = .spanish
    case .chinese: self = .chinese
    }
  }

  private static var english: FunctionWords {
    FunctionWords(
      roles: [
        .filler: """
        i you we them his her its their my your 'm 've 'll 'd there here this these those do does
        did can ca could will wo would should has have had been being to for from by as at any some
        also just only very quite really clearly certainly definitely indeed likely probably
        most_likely mostly mainly primarily predominantly currently about around approximately
        roughly exactly sure okay ok well see seen visible shown show shows showing depicts depicted
        pictured displayed displays features contains present count counted spot appear appears look
        like image the_picture this_picture the_photo this_photo the_photograph this_photograph
        scene the_frame in_the_image in_this_image in_the_picture in_this_picture in_the_photo
        in_this_photo in_the_scene in_this_scene of_the_image of_the_picture of_the_photo
        in_the_frame yes of_course great_question provided side hand_side half_of part portion area
        corner color colour colored coloured in_color shaped made_of made_from kind type kind_of
        type_of sort_of located situated positioned placed found what who where how anyone someone
        anybody something anything now right_now still yet completely entirely fully partly slightly
        mr mrs ms dr filled_with covered_with option please tell me say think believe such
        object item thing o_'clock up
        """,
        .pronoun: "he she it they",
        .copula: "is are was were be 's 're",
        .definiteArticle: "the",
        .indefiniteArticle: "a an",
        .negation: """
        no not never none neither nor nothing nobody no_one nowhere cannot absent prohibited
        forbidden
        """,
        .without: "without",
        .and: "and & as_well_as plus",
        .or: "or /",
        .of: "of",
        .aside: """
        with which that while whereas compared_with compared_to rather_than outnumber outnumbers
        because since against than including given when based_on judging according_to
        """,
        .seeming: "seem seems looks looks_like looks_to resembles at_first at_first_glance",
        .contrast: "but however although though",
        .correction: "actually instead correction in_fact",
        .hedge: """
        maybe perhaps possibly might may_be either unclear uncertain not_sure not_certain not_tell
        cannot_tell not_determine cannot_determine not_know hard_to difficult_to impossible
        not_possible not_clear no_idea no_clue no_way_to no_one_can_tell nobody_can_tell
        """,
        .bound: """
        more_than less_than fewer_than at_least at_most up_to half_a half_full quarter third
        half_past several many few
        """,
        .total: "total in_total altogether in_all overall",
        .conclusion: "so therefore thus hence in_conclusion in_summary",
        .answerLabel: "answer final_answer",
      ],
      interrogatives: "what which who whose whom when how name identify",
      lightVerbs: """
        hold wear carry lying lie lay rest park parked hang mounted painted dressed use play eat
        ride walk sleep perched curled displayed taken reads says written
        """,
      adjectives: """
        bright shiny fluffy male female cute pretty beautiful modern plain simple striped spotted
        sleek vivid vibrant fresh ripe domestic adult typical standard classic solid single cozy
        colorful
        """,
      numbers: """
        zero one two three four five six seven eight nine ten eleven twelve/dozen thirteen fourteen
        fifteen sixteen seventeen eighteen nineteen twenty thirty=30 forty=40 fifty=50 sixty=60
        seventy=70 eighty=80 ninety=90 hundred=100 thousand=1000
        """)
  }

  private static var german: FunctionWords {
    FunctionWords(
      roles: [
        .filler: """
        ich man wir sich sein seine seinen seiner ihr ihre ihren ihrer hier dort da dies diese
        dieser dieses diesem kann können hat haben wird werden zu zum zur beim offenbar für aus als
        um auch nur sehr ganz genau etwa ungefähr eindeutig deutlich wahrscheinlich vermutlich
        gerade sehe sehen sieht erkennen erkenne erkennbar sichtbar zeigt abgebildet dargestellt
        zähle gibt handelt befindet befinden besteht bild foto im_bild auf_dem_bild in_dem_bild
        auf_diesem_bild in_diesem_bild im_foto auf_dem_foto des_bildes seite bildseite hälfte ecke
        farbe was wer wo wie welche welcher welches welchen welchem viele bitte uhr ja
        """,
        .pronoun: "er sie es",
        .copula: "ist sind war waren",
        .definiteArticle: "der die das den dem",
        .indefiniteArticle: "ein eine einen einem einer eines",
        .negation: "nicht kein keine keinen keinem keiner keines nichts niemand nie weder verboten",
        .without: "ohne",
        .and: "und sowie",
        .or: "oder /",
        .of: "von vom des",
        .aside: "mit weil während dass wobei laut darunter",
        .seeming: "scheint wirkt auf_den_ersten_blick",
        .contrast: "aber sondern jedoch allerdings dagegen",
        .correction: "eigentlich tatsächlich",
        .hedge:
          "vielleicht möglicherweise könnte unklar nicht_sicher nicht_sagen schwer_zu keine_ahnung",
        .bound: """
        mehr_als weniger_als mindestens höchstens bis_zu halb halbes halbe viertel mehrere
        """,
        .total: "insgesamt",
        .conclusion: "also daher deshalb somit",
        .answerLabel: "antwort antwort_lautet",
      ],
      interrogatives:
        "was welche welcher welches welchen welchem wer wen wem wann wie womit worauf nenne",
      lightVerbs: """
        hält halten trägt tragen liegt liegen hängt hängen spielt spielen gespielt isst fährt
        schläft geparkt
        """,
      adjectives: "leuchtend glänzend flauschig schön modern einfach gestreift einzeln",
      numbers: """
        null eins/ein zwei/beide drei vier fünf sechs sieben acht neun zehn elf zwölf dreizehn
        vierzehn fünfzehn sechzehn siebzehn achtzehn neunzehn zwanzig dreissig=30 vierzig=40
        fünfzig=50 sechzig=60 siebzig=70 achtzig=80 neunzig=90 hundert=100 tausend=1000
        """)
  }

  private static var french: FunctionWords {
    FunctionWords(
      roles: [
        .filler: """
        je j' on nous vous y se s' ce c' cet cette ces cela son sa ses leur ne n' t a ont été peut
        peux être à au aux pour par y_en aussi seulement très bien environ exactement clairement
        probablement vois voit voir voyons visible visibles montre sans_doute compte trouve trouvent
        situé située agit agit_d' agit_de image photo sur_l'_image dans_l'_image sur_cette_image
        dans_cette_image sur_la_photo sur_cette_photo de_l'_image côté partie coin couleur
        de_couleur en_train_de quel quelle quels quelles quoi où combien est_ce_que est_ce_qu' fait
        faite heures oui
        """,
        .pronoun: "il elle ils elles",
        .copula: "est sont était",
        .definiteArticle: "le la les l'",
        .indefiniteArticle: "un une",
        .negation: "pas aucun aucune rien jamais ni interdit",
        .without: "sans",
        .and: "et ainsi_que",
        .or: "ou /",
        .of: "de d' du des",
        .aside: "avec qui que qu' car parce d'_après selon tandis dont",
        .seeming: "semble ressemble_à à_première_vue",
        .contrast: "mais cependant toutefois",
        .correction: "en_fait en_réalité",
        .hedge: "peut_être pourrait difficile_de impossible pas_sûr pas_dire aucune_idée",
        .bound: "plus_de moins_de au_moins au_plus demi demie quart plusieurs",
        .total: "total au_total en_tout",
        .conclusion: "donc ainsi en_conclusion",
        .answerLabel: "réponse réponse_finale",
      ],
      interrogatives:
        "que qu' quel quelle quels quelles quoi qui quand comment lequel laquelle nomme",
      lightVerbs: "tient tiennent porte portent posé posée joue mange dort garé garée repose",
      adjectives: "vif vive brillant beau belle joli moderne simple rayé",
      numbers: """
        zéro un/une deux trois quatre cinq six sept huit neuf dix onze douze treize quatorze quinze
        seize vingt/vingts=20 trente=30 quarante=40 cinquante=50 soixante=60 cent/cents=100
        mille=1000
        """)
  }

  private static var spanish: FunctionWords {
    FunctionWords(
      roles: [
        .filler: """
        yo se su sus lo le esto este esta estos estas eso aquí hay tiene tienen puede pueden puedo
        ser estar a al para por unos unas también solo sólo muy exactamente aproximadamente
        claramente probablemente veo ve ven ver observa observan aprecia visible visibles muestra
        aparece aparecen cuento encuentra encuentran trata trata_de situado situada ubicado ubicada
        hecho hecha hecho_de hecha_de imagen foto en_la_imagen en_esta_imagen en_la_foto
        en_esta_foto de_la_imagen lado parte esquina color de_color qué cuál quién dónde cómo
        cuántos cuántas sí opción
        """,
        .pronoun: "él ella ellos",
        .copula: "es son está están era",
        .definiteArticle: "el la los las",
        .indefiniteArticle: "un una",
        .negation: "no ningún ninguna ninguno nada nadie nunca ni prohibido",
        .without: "sin",
        .and: "y e",
        .or: "o u /",
        .of: "de del",
        .aside: "con que porque mientras según ya_que",
        .seeming: "parece a_primera_vista",
        .contrast: "pero sino sin_embargo aunque",
        .correction: "en_realidad",
        .hedge: "quizá quizás tal_vez podría difícil imposible no_estoy_seguro no_sé ni_idea",
        .bound: "más_de menos_de al_menos hasta y_medio y_media y_cuarto varios varias",
        .total: "total en_total",
        .conclusion: "así_que por_lo_tanto por_tanto en_conclusión",
        .answerLabel: "respuesta respuesta_final",
      ],
      interrogatives: "qué cuál cuáles quién quiénes cuándo cómo nombra",
      lightVerbs: """
        sostiene sostienen sosteniendo sujeta lleva llevan llevando puesto juega jugando come
        comiendo duerme durmiendo descansando aparcado estacionado
        """,
      adjectives: "brillante intenso bonito bonita moderno moderna sencillo sencilla",
      numbers: """
        cero uno/un/una dos/ambos tres cuatro cinco seis siete ocho nueve diez once doce trece
        catorce quince dieciséis diecisiete dieciocho diecinueve veinte veintiuno/veintiún veintidós
        veintitrés veinticuatro veinticinco veintiséis veintisiete veintiocho veintinueve treinta
        cuarenta=40 cincuenta=50 sesenta=60 setenta=70 ochenta=80 noventa=90 cien/ciento=100
        mil=1000
        """)
  }

  private static var chinese: FunctionWords {
    FunctionWords(
      roles: [
        .filler: """
        我 你 们 这 那 该 的 了 着 吗 呢 吧 有 在 正在 也 都 很 就 还 被 为 呈 于 位于 中 子 色
        颜色 图 图片 图像 照片 画面 图中 图片中 图片里 图里 照片中 画面中 可以 能 看 看到 看见 看出 显示
        展示 出现 第 用 制 制作 应该 大约 大概 非常 主要 只有 一些 根据 从 来 请 什么 哪 哪里 几 多少
        谁 做 是否 有没有 是不是 制成 是的 侧 边 半
        """,
        .pronoun: "他 她 它",
        .copula: "是",
        .negation: "不 尚未 没 没有 无 未 并非 禁止",
        .and: "和 与 及 以及 还有",
        .or: "或 或者 还是 /",
        .aside: "因为 其中 包括 带有 比 而 分别",
        .seeming: "看起来 看上去 似乎 好像 乍看",
        .contrast: "但 但是 不过 而是",
        .correction: "其实 实际上",
        .hedge: "可能 也许 不确定 无法确定 无法判断 看不清 很难",
        .bound: "至少 最多 超过 以上 以下 许多 很多",
        .total: "共 一共 总共 共有 总计",
        .conclusion: "所以 因此 综上",
        .answerLabel: "答案 最终答案",
      ],
      interrogatives: "什么 哪 谁 怎么 如何",
      lightVerbs: "拿 穿 戴 放 停 挂 趴 吃 骑 玩 睡觉",
      adjectives: "可爱 漂亮 鲜艳",
      numbers: "零 一 二/两 三 四 五 六 七 八 九 十 百=100 千=1000")
  }
}

/// The words with which a reply says yes or no, in any language: those of `Language`, and then
/// Italian, Portuguese, Dutch, Polish, Russian, Japanese and Korean ones.
let polarityWords = Expressions([
  true: """
  yes yeah yep that_'s_right correct true indeed absolutely
  no_doubt ja jawohl doch richtig stimmt oui si vrai sí cierto
  verdadero 是 是的 对 对的 有 有的 没错 可以 能 会 正确 存在 sì sim tak да はい 네 예
  """,
  false: """
  no nope false incorrect not_really not_yet not_at_all not_quite
  nein falsch non faux falso 不 不是 不是的 不对 否 没 没有 没有的 无 不能 不可以 不会 错误
  不存在 não nee nie нет いいえ 아니요
  """,
])
