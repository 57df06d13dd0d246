/// A frequent answer with its synonyms and translations.
struct Concept {
  var term: Term
  /// A word list for each language, by `Language.rawValue`.
  var spellings: [String]

  static let all =
    concepts(.modifier, in: modifiers) + concepts(.content, in: statesAndThings)
    + concepts(.lightVerb, in: verbs) + concepts(.preposition, in: prepositions)
    + concepts(.unit, in: units) + concepts(.number, in: numbers)

  /// - Parameter table: has a concept in each paragraph: its `Term.Group` or a dash, a colon, and
  ///   its spellings in English, German, French, Spanish and Chinese. An indented line continues
  ///   the one before it.
  private static func concepts(_ role: Term.Role, in table: String) -> [Concept] {
    table.replacing("\n ", with: " ").split(separator: "\n").map { row in
      let parts = row.split(separator: ":")
      let spellings = parts[1].split(separator: "|", omittingEmptySubsequences: false)
        .map(String.init)
      precondition(spellings.count == Language.allCases.count, "a language is missing in \(row)")
      let name = entries(of: spellings[0])[0].joined(separator: " ")
      let term = Term(role: role, text: name, group: Term.Group(rawValue: String(parts[0])))
      return Concept(term: term, spellings: spellings)
    }
  }
}

private let modifiers = """
  color: red reddish crimson | rot rote | rouge | rojo roja | 红
  color: blue bluish navy | blau hellblau dunkelblau | bleu bleue | azul | 蓝
  color: green greenish | grün hellgrün dunkelgrün | vert verte | verde | 绿
  color: yellow yellowish | gelb | jaune | amarillo amarilla | 黄
  color: orange | orange orangefarben | orange | naranja anaranjado anaranjada | 橙 橘色 橘黄
  color: purple violet | lila violett | violet violette | morado morada violeta púrpura | 紫
  color: pink | rosa pink | rose | rosa rosado rosada | 粉色 粉红
  color: brown brownish | braun braune | marron brun brune | marrón | 棕 褐 咖啡色
  color: black | schwarz | noir noire | negro negra | 黑
  color: white | weiss weisse | blanc blanche | blanco blanca | 白
  color: gray grey | grau | gris grise | gris grises | 灰
  color: beige tan cream | beige | beige | beige | 米色
  color: silver | silber silbern | argenté argentée | plateado plateada | 银色
  color: gold golden | gold golden | doré dorée | dorado dorada | 金色
  color: turquoise teal cyan | türkis | turquoise | turquesa | 青色
  shade: light pale | hell | clair claire | claro clara | 浅
  shade: dark deep | dunkel dunkle | foncé foncée | oscuro oscura | 深
  shape: round circle circular | rund kreis kreisförmig | rond ronde cercle circulaire
    | redondo redonda círculo circular | 圆 圆形
  shape: square | quadrat quadratisch | carré carrée | cuadrado cuadrada | 方形 正方形
  shape: rectangle rectangular | rechteck rechteckig | rectangle rectangulaire
    | rectángulo rectangular | 长方形 矩形
  shape: triangle triangular | dreieck dreieckig | triangle triangulaire | triángulo triangular
    | 三角形
  shape: oval elliptical | oval | ovale | ovalado ovalada | 椭圆 椭圆形
  shape: octagon octagonal | achteck achteckig | octogone octogonal | octágono octogonal | 八边形
  material: wood wooden | holz hölzern | bois | madera | 木 木头 木质 木制 木材
  material: metal metallic steel stainless_steel iron aluminum | metall stahl edelstahl
    | métal métallique acier acier_inoxydable inox | metal metálico metálica acero | 金属 不锈钢
  material: cardboard | pappe karton | carton | cartón | 纸板
  material: concrete | beton | béton | hormigón concreto | 混凝土
  material: plastic | plastik kunststoff | plastique | plástico | 塑料
  material: glass | glas | verre | vidrio cristal | 玻璃
  material: leather | leder | cuir | cuero | 皮革
  material: stone | stein steine | pierre | piedra | 石头
  material: brick | ziegel backstein | brique | ladrillo | 砖
  material: ceramic porcelain clay terracotta | keramik porzellan ton | céramique terre_cuite
    | cerámica barro terracota | 陶瓷
  size: large big larger bigger largest biggest huge | gross grosse grösser | grand gros grosse
    | grande gran | 大
  size: small little smaller smallest tiny | klein kleine | petit | pequeño pequeña | 小
  height: tall taller tallest high higher | hoch hohe höher | | alto alta | 高
  height: short shorter shortest low | niedrig | | | 矮 低
  width: wide wider thick | breit | large | ancho ancha | 宽
  width: narrow narrower thin | schmal | étroit | estrecho estrecha | 窄
  age: old older elderly | alt | vieux vieille âgé | viejo vieja | 旧
  age: young younger new | jung neu | jeune nouveau nouvelle | joven nuevo nueva | 新 年轻
  """

private let statesAndThings = """
  horizontal: left leftmost left_hand | links linke | gauche | izquierda izquierdo | 左 左边 左侧 左面
  horizontal: right rightmost right_hand | rechts rechte | droite droit | derecha derecho
    | 右 右边 右侧 右面
  horizontal: center centre middle | mitte | centre milieu | centro medio | 中间 中央 中心
  vertical: top upper uppermost topmost | oben obere | haut supérieur | arriba superior | 顶部 上部
  vertical: bottom lower lowest | unten untere | bas inférieur | abajo inferior | 底部 下部
  distance: closer closest nearer nearest foreground | näher vordergrund | proche | | 近 前景
  distance: farther farthest further background | weiter hintergrund | loin | lejos fondo | 远 背景
  trend: increase rise upward | steigt | augmente monte | sube subiendo aumenta | 上升 增长
  trend: decrease decline downward | fällt sinkt | diminue baisse | bajando disminuye | 下降
  amount: more | mehr | | | 更多
  amount: fewer less | weniger | moins | menos | 更少
  openness: open opened | offen offene geöffnet | ouvert | abierto abierta | 开 打开 敞开
  openness: closed shut | geschlossen geschlossene | fermé fermée | cerrado cerrada | 关 关闭
  power: turned_on switched_on lit | eingeschaltet | allumé allumée | encendido encendida | 亮
  power: off turned_off switched_off | ausgeschaltet | éteint éteinte | apagado apagada | 熄灭
  fullness: full | voll | plein | lleno llena | 满
  fullness: empty | leer leere | vide | vacío vacía | 空的
  wetness: wet | nass nasse | mouillé mouillée | mojado mojada | 湿
  wetness: dry | trocken trockene | sec sèche | seco seca | 干燥
  cleanliness: clean tidy | sauber saubere | propre | limpio limpia | 干净
  cleanliness: dirty messy | schmutzig | sale | sucio sucia | 脏
  place: indoors indoor | drinnen | intérieur | interior | 室内
  place: outdoors outdoor outside | draussen im_freien | extérieur dehors | exterior al_aire_libre
    | 室外 户外
  daytime: day daytime | tag tagsüber | jour journée | día | 白天
  daytime: night nighttime | nacht nachts | nuit nocturne | noche nocturno nocturna | 晚上 夜晚 夜间
  month: january jan | januar | janvier | enero |
  month: february feb | februar | février | febrero |
  month: march | märz | mars | marzo |
  month: april apr | april | avril | abril |
  month: may | mai | mai | mayo |
  month: june | juni | juin | junio |
  month: july | juli | juillet | julio |
  month: august aug | august | août | agosto |
  month: september sept | september | septembre | septiembre |
  month: october oct | oktober | octobre | octubre |
  month: november nov | november | novembre | noviembre |
  month: december dec | dezember | décembre | diciembre |
  season: spring springtime | frühling frühjahr | printemps | primavera | 春 春天 春季
  season: summer summertime | sommer | en_été l'_été | verano | 夏 夏天 夏季
  season: autumn fall | herbst | automne | otoño | 秋 秋天 秋季
  season: winter wintertime | winter | hiver | invierno | 冬 冬天 冬季
  weather: sunny sunshine | sonnig | ensoleillé | soleado | 晴 晴天 晴朗
  weather: cloudy overcast | bewölkt bedeckt wolkig | nuageux couvert | nublado | 阴天 多云
  weather: rain rainy raining | regen regnet regnerisch | pluie pleut pluvieux
    | lluvia llueve lloviendo lluvioso | 雨 下雨 雨天
  weather: snow snowy snowing | schnee schneit | neige | nieve nevando | 雪 下雪
  weather: fog foggy mist misty | nebel neblig | brouillard brumeux | niebla | 雾
  mood: happy cheerful joyful happiness joy | glücklich fröhlich | heureux heureuse joyeux
    | feliz contento contenta alegre | 开心 高兴 快乐
  mood: sad unhappy sadness | traurig | triste | triste | 难过 伤心 悲伤
  mood: angry anger furious | wütend verärgert | fâché colère | enfadado enojado | 生气 愤怒
  mood: surprised surprise astonished | überrascht | surpris | sorprendido | 惊讶
  -: hot_dog | | | perrito_caliente | 热狗
  -: teddy_bear teddy | teddybär teddy | ours_en_peluche nounours | oso_de_peluche | 泰迪熊
  -: sea_lion | seelöwe | otarie | león_marino | 海狮
  -: guinea_pig | meerschweinchen | cochon_d'_inde | cobaya | 豚鼠
  -: table_tennis ping_pong | tischtennis | tennis_de_table ping_pong | tenis_de_mesa | 乒乓球
  -: ice_cream | eiscreme | crème_glacée | helado | 冰淇淋 冰激凌
  -: sweet_potato | süsskartoffel | patate_douce | boniato batata | 红薯 地瓜
  -: potato | kartoffel | pomme_de_terre patate | patata papa | 土豆 马铃薯
  -: traffic_light stoplight traffic_signal | ampel | feu_tricolore | semáforo | 红绿灯 交通信号灯
  -: eggplant aubergine | aubergine | aubergine | berenjena | 茄子
  -: zucchini courgette | zucchini | courgette | calabacín | 西葫芦
  -: tomato | tomate | tomate | tomate jitomate | 西红柿 番茄
  -: carrot | karotte möhre | carotte | zanahoria | 胡萝卜
  -: corn maize | mais | maïs | maíz elote | 玉米
  -: shrimp prawn | garnele | crevette | gamba camarón | 虾
  -: fries french_fries | pommes pommes_frites fritten | frites | patatas_fritas papas_fritas | 薯条
  -: cookie biscuit | keks plätzchen | biscuit | galleta | 饼干
  -: donut doughnut | donut | beignet donut | dona rosquilla | 甜甜圈
  -: burger hamburger | burger hamburger | burger hamburger | hamburguesa | 汉堡 汉堡包
  -: juice | saft | jus | zumo jugo | 果汁
  -: soccer football | fussball | football foot | fútbol | 足球
  -: basketball | basketball | basket basketball basket_ball | baloncesto básquet básquetbol | 篮球
  -: racket racquet | schläger | raquette | raqueta | 球拍
  -: truck lorry | lkw lastwagen | camion | camión | 卡车 货车
  -: ambulance | krankenwagen rettungswagen | ambulance | ambulancia | 救护车
  -: mask face_mask | maske mundschutz | masque | mascarilla cubrebocas tapabocas | 口罩
  -: shoe footwear | schuh | chaussure | zapato calzado | 鞋子
  -: excavator digger | bagger | pelleteuse excavatrice | excavadora | 挖掘机
  -: train_station railway_station | bahnhof | gare | estación_de_tren | 火车站
  -: conference_room meeting_room | besprechungsraum konferenzraum | salle_de_réunion
    | sala_de_reuniones | 会议室
  -: violin | geige violine | violon | violín | 小提琴
  -: hippopotamus hippo | flusspferd nilpferd | hippopotame | hipopótamo | 河马
  -: octopus | krake oktopus | pieuvre poulpe | pulpo | 章鱼
  -: peanut | erdnuss | cacahuète arachide | cacahuete maní | 花生
  -: plaid tartan checkered checked | kariert | à_carreaux | cuadros | 格子
  -: veterinarian vet | tierarzt | vétérinaire | veterinario | 兽医
  -: picture photo photograph picture_frame photo_frame | | | |
  -: taxi cab | taxi | taxi | taxi | 出租车 的士
  -: bus | bus omnibus | bus autobus | autobús bus | 公交车 公共汽车 巴士
  -: tram streetcar | strassenbahn tram | tram tramway | tranvía | 有轨电车
  -: subway metro | u_bahn | métro | metro subte | 地铁
  -: elevator | aufzug fahrstuhl | ascenseur | ascensor elevador | 电梯
  -: sidewalk pavement | gehweg bürgersteig | trottoir | acera | 人行道
  -: crosswalk zebra_crossing pedestrian_crossing | zebrastreifen | passage_piéton
    | paso_de_cebra paso_de_peatones | 斑马线 人行横道
  -: street road | strasse | rue route | calle carretera | 马路 道路 街道
  -: sea ocean | meer ozean | mer océan | mar océano | 海 大海 海洋
  -: beach seashore | strand | plage | playa | 海滩 沙滩
  -: forest woods | wald | forêt | bosque | 森林 树林
  -: shop store | laden geschäft | magasin boutique | tienda | 商店
  -: supermarket grocery_store | supermarkt | supermarché | supermercado | 超市
  -: pharmacy drugstore | apotheke | pharmacie | farmacia | 药店 药房
  -: bathroom restroom washroom | bad badezimmer | salle_de_bain | baño | 浴室 卫生间 洗手间
  -: living_room lounge | wohnzimmer | salon séjour | salón sala_de_estar | 客厅
  -: counter countertop | arbeitsplatte theke | comptoir | encimera mostrador | 台面
  -: faucet tap | wasserhahn | robinet | grifo | 水龙头
  -: stove cooker stovetop | herd | cuisinière | estufa | 炉子 炉灶
  -: cabinet cupboard | schrank | placard | armario | 柜子 橱柜
  -: cup mug | tasse becher | tasse | taza | 杯子
  -: computer pc | computer rechner | ordinateur | ordenador computadora | 电脑 计算机
  -: glasses eyeglasses spectacles | brille | lunettes | gafas lentes anteojos | 眼镜
  -: pants trousers | hose | pantalon | pantalón | 裤子
  -: sneaker trainer | turnschuh sneaker | baskets | zapatilla | 运动鞋
  -: sweater jumper pullover | pullover pulli | pull | jersey suéter | 毛衣
  -: handbag purse | handtasche | sac_à_main | bolso cartera | 手提包
  -: backpack rucksack | rucksack | sac_à_dos | mochila | 背包 双肩包
  -: suitcase luggage | koffer | valise | maleta | 行李箱
  -: stroller pram pushchair | kinderwagen | poussette | cochecito | 婴儿车
  -: wrench spanner | schraubenschlüssel | | llave_inglesa | 扳手
  -: flashlight torch | taschenlampe | lampe_de_poche | linterna | 手电筒
  -: rabbit bunny | kaninchen | lapin | conejo | 兔子
  -: doctor physician | arzt ärztin | médecin docteur | médico doctor | 医生
  -: chef | koch köchin | chef cuisinier | cocinero chef | 厨师
  -: firefighter fireman | feuerwehrmann | pompier | bombero | 消防员
  -: police_officer policeman | polizist | policier | policía | 警察
  -: run jog | rennt läuft joggt | court courir | corre corriendo | 跑 跑步
  -: cut chop slice | schneidet schneiden | coupe couper | corta cortando | 切
  -: sofa couch | sofa couch | canapé sofa | sofá | 沙发
  -: television tv | fernseher fernsehgerät | télévision télé téléviseur | televisión televisor
    | 电视 电视机
  -: refrigerator fridge | kühlschrank | réfrigérateur frigo | refrigerador nevera | 冰箱
  -: bicycle bike | fahrrad | vélo bicyclette | bicicleta bici | 自行车 单车
  -: motorcycle motorbike | motorrad | moto | moto motocicleta | 摩托车
  -: car automobile | auto wagen pkw | voiture automobile | coche auto carro automóvil | 汽车 轿车 小汽车
  -: airplane plane aeroplane aircraft | flugzeug | avion | avión | 飞机
  -: phone telephone cellphone smartphone cell_phone mobile_phone | handy smartphone telefon
    | téléphone smartphone | teléfono móvil celular | 手机
  -: laptop laptop_computer | laptop notebook | ordinateur_portable
    | portátil ordenador_portátil laptop | 笔记本电脑
  -: trash_can garbage_can garbage_bin trash_bin wastebasket | mülleimer papierkorb | poubelle
    | papelera | 垃圾桶
  -: rug carpet | teppich | tapis | alfombra | 地毯
  -: pillow cushion | kissen | coussin oreiller | cojín almohada | 枕头
  -: helmet hard_hat | helm schutzhelm | casque | casco | 头盔 安全帽
  -: person people persons | person personen mensch leute | personne gens | persona gente | 人
  -: man men | mann | homme | hombre | 男人 男子 男性
  -: woman women lady | frau | femme | mujer | 女人 女子 女性
  -: child children kid | kind | enfant | | 孩子 小孩 儿童
  -: shelf shelves | regal | étagère | estante | 架子
  -: knife knives | messer | couteau | cuchillo | 刀
  """

private let numbers = """
  -: 1 a_single | ein_einziger eine_einzige ein_einziges | un_seul une_seule | un_solo una_sola |
  -: 2 a_pair_of | | | |
  """

private let verbs = """
  -: sleep asleep nap doze | schläft schlafen | dort dormir endormi | duerme durmiendo dormido
    | 睡 睡觉
  posture: sit sitting seated | sitzt sitzen | assis assise | sentado sentada | 坐
  posture: stand standing | steht stehen | debout | de_pie | 站 站立
  posture: lie lying laying | liegt liegen | allongé allongée couché couchée
    | tumbado tumbada acostado acostada | 躺
  """

private let prepositions = """
  relation: on on_top_of atop upon onto | auf | sur | sobre encima | 上 上面
  relation: in inside within into | in im | dans en | en dentro | 里 里面 内
  relation: under below beneath underneath | unter unterhalb | sous dessous | debajo bajo
    | 下 下面 下方 底下
  relation: above over | über oberhalb | dessus | por_encima | 上方
  relation: behind | hinter | derrière | detrás | 后面 后方
  relation: in_front in_front_of | vor | devant | delante frente | 前面 前方
  relation: beside next_to right_next_to near alongside close_to | neben bei an am | à_côté près
    | junto al_lado cerca | 旁 旁边 附近
  relation: between | zwischen | entre | entre | 之间
  """

private let units = """
  unit: % percent per_cent | % prozent | % pour_cent | % por_ciento | %
  unit: dollar $ usd | dollar $ | dollar $ | dólar $ | 美元 $
  unit: euro € eur | euro € | euro € | euro € | 欧元 €
  unit: pound £ lb lbs | pfund £ | £ | libra £ | 英镑 £
  unit: kg kilogram kilo | kg kilogramm kilo | kg kilogramme kilo | kg kilogramo kilo | 公斤 千克 kg
  unit: gram g | gramm g | gramme g | gramo g | g
  unit: km kilometer kilometre | km kilometer | km kilomètre | km kilómetro | 公里 千米 km
  unit: meter metre m | meter m | mètre m | metro m | m
  unit: cm centimeter centimetre | cm zentimeter | cm centimètre | cm centímetro | 厘米 cm
  unit: mm millimeter millimetre | mm millimeter | mm millimètre | mm milímetro | 毫米 mm
  unit: mile mph miles_per_hour | meile | | milla | 英里
  unit: am | | | | 上午
  unit: pm | | | | 下午
  """
